/** Says which layers the pictures of each chapter show. */
import type { GuidedRun } from '../board/guided-run.ts'
import { highlightsCoordinators } from '../board/stop.ts'
import { clusterPicture, type Layers } from './cluster-picture.ts'
import type { Picture } from './picture.ts'

/**
 * Every chapter shows `names` and `dirty`. It shows another layer only if its text mentions it. The reader
 * can switch on the rest.
 */
const EXTRA_LAYERS_BY_CHAPTER: Readonly<Record<number, Layers>> = {
  3: { versions: true },
  6: { versions: true },
  7: { versions: true },
  8: { coordinators: 'all', epochs: true },
  9: { coordinators: 'all', epochs: true, leases: true },
  10: { coordinators: 'all', epochs: true },
  11: { disks: true },
}

export const layersOfChapter = (number: number): Layers => ({
  names: true,
  dirty: true,
  ...EXTRA_LAYERS_BY_CHAPTER[number],
})

export const picturesOfStops = ({ stops }: GuidedRun, layers: Layers): Picture[] =>
  stops.map((stop) =>
    clusterPicture(stop.view, {
      nowMs: stop.atMs,
      layers,
      highlights: stop.highlights,
      culprits: stop.verdict.culprits,
      showsCoordinatorMessages: highlightsCoordinators(stop),
    }),
  )
