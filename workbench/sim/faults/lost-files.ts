/** Truncates, corrupts or deletes the files of a data server that is down, or restores old copies of them. */
import { unreachable } from '../../../protocol/invariants.ts'
import type { Rng } from '../kernel/rng.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

/**
 * The ways in which a server can lose data. `cut-log` truncates the log, and `rotten-log` flips a bit in it.
 * The kinds that begin with `old-` restore an old copy of the log, of the stores, or of all files.
 */
export const FILE_LOSSES = [
  'cut-log',
  'rotten-log',
  'delete-log',
  'delete-stores',
  'delete-all',
  'old-log',
  'old-stores',
  'old-machine',
] as const
export type FileLoss = (typeof FILE_LOSSES)[number]

export type CopyOfFiles = ReturnType<SimDataServer['copyFiles']>

/** Applies one kind of loss. Only the kinds that begin with `old-` use `copy`. */
export function loseFiles(server: SimDataServer, loss: FileLoss, copy: CopyOfFiles, rng: Rng): void {
  server.process.note(loss)
  // The extent file records how far the log reaches. If it is lost too, the loss is harder to detect.
  const drawExtentFileFate = () => rng.pick(['kept', 'lost'] as const)
  switch (loss) {
    case 'cut-log':
      // Keep a random share of the log, or nearly all of it.
      return server.damageLog((log) =>
        log.cutLogShort(rng.pick([rng.fraction(), 0.9, 0.99]), drawExtentFileFate()),
      )
    case 'rotten-log':
      return server.damageLog((log) => log.flipLogBit('anywhere'))
    case 'delete-log':
      return server.damageLog((log) => log.deleteLog(drawExtentFileFate()))
    case 'delete-stores':
      for (const store of server.stores.values()) store.wipe()
      return
    case 'delete-all':
      return server.wipe()
    case 'old-log':
      return copy.log()
    case 'old-stores':
      return copy.stores()
    case 'old-machine':
      return copy.machine()
    default:
      return unreachable(loss)
  }
}
