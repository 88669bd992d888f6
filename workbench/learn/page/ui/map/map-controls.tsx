import {
  findPublishedWorkload,
  PUBLISHED_WORKLOAD_NAMES,
} from '../../../../compare/description/published-workloads.ts'
import { REGION_NAMES } from '../../../../compare/description/regions.ts'
import { formatCount } from '../../../../compare/report/captions.ts'
import { MAP_RIVALS, nameMapRival } from '../../../../compare/report/map-estimates.ts'
import { DEFAULT_OWN_WORKLOAD, type MapChoice, OWN_WORKLOAD_SLIDERS } from '../../map/choice.ts'
import { withLocations } from '../../map/locations.ts'
import { Select } from '../parts/select.tsx'
import { Slider } from '../parts/slider.tsx'

const REGION_OPTIONS = REGION_NAMES.map((name) => [name, withLocations(name)] as const)

/** The entry of the workload list that selects the sliders instead of a published workload. */
const OWN_WORKLOAD_OPTION = 'own'

function describeWorkload(name: string): string {
  const { rate, reads, skew } = findPublishedWorkload(name)
  return `${name}: ${formatCount(rate)}/s, ${reads} % reads, skew ${skew.toFixed(1)}`
}

interface MapControlsProps {
  readonly choice: MapChoice
  readonly onChoose: (change: Partial<MapChoice>) => void
}

/** Lets the visitor choose the regions, the workload, and the kind of Raft that CRAQ is compared with. */
export function MapControls({ choice: { regions, rival, load }, onChoose }: MapControlsProps) {
  return (
    <div class="map-controls">
      <div class="pills">
        {regions.map((region, i) => (
          <Select
            key={i}
            name={`region ${i + 1}`}
            title={region}
            value={region}
            options={REGION_OPTIONS}
            onChange={(chosen) => onChoose({ regions: regions.with(i, chosen) })}
          />
        ))}
        <Select
          name="workload"
          value={'workload' in load ? load.workload : OWN_WORKLOAD_OPTION}
          options={[
            [OWN_WORKLOAD_OPTION, 'Your own workload'],
            ...PUBLISHED_WORKLOAD_NAMES.map((name) => [name, describeWorkload(name)] as const),
          ]}
          onChange={(workload) =>
            onChoose({ load: workload === OWN_WORKLOAD_OPTION ? DEFAULT_OWN_WORKLOAD : { workload } })
          }
        />
        <Select
          name="rival"
          value={rival}
          options={MAP_RIVALS.map((each) => [each, `Against ${nameMapRival(each)}`] as const)}
          onChange={(chosen) => onChoose({ rival: chosen })}
        />
      </div>
      {!('workload' in load) && (
        <div class="map-sliders">
          {OWN_WORKLOAD_SLIDERS.map(({ name, label, unit, values }) => (
            <Slider
              key={name}
              label={label}
              values={values}
              value={load[name]}
              valueText={`${formatCount(load[name])}${unit}`}
              onChange={(value) => onChoose({ load: { ...load, [name]: value } })}
            />
          ))}
        </div>
      )}
    </div>
  )
}
