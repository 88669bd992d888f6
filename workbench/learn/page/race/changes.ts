/**
 * Encodes the settings that a visitor has changed in a race (a side-by-side run of several protocols) as a
 * part of the URL: `replicas=5&crash=first@1200`.
 */
import {
  RACE_BASE_DURATION_MS,
  RACE_PROTOCOL_NAMES,
  type RaceConditions,
  REPLICA_POSITIONS,
} from './conditions.ts'

export const RACE_SETTING_SLIDERS = [
  { name: 'replicas', label: 'Replicas', unit: '', min: 3, max: 7, step: 1 },
  { name: 'readPercent', label: 'Reads', unit: ' %', min: 0, max: 100, step: 5 },
  { name: 'rate', label: 'Requests', unit: '/s', min: 10, max: 400, step: 10 },
  { name: 'valueBytes', label: 'Values', unit: ' bytes', min: 100, max: 2000, step: 100 },
  { name: 'slowness', label: 'Slowness', unit: '× slower', min: 1, max: 10, step: 1 },
  { name: 'distanceMs', label: 'Sites', unit: ' ms apart', min: 0, max: 100, step: 10 },
] as const

export const COMPARED_PROTOCOLS_MIN = 2
export const COMPARED_PROTOCOLS_MAX = 4

const fieldsOf = ({ crash, ...others }: RaceConditions): string[] => [
  ...Object.entries(others).map(([name, value]) => `${name}=${value}`),
  `crash=${crash === null ? 'none' : `${crash.position}@${crash.atMs}`}`,
]

export function encodeRaceSettingChanges({ from, to }: { from: RaceConditions; to: RaceConditions }): string {
  const before = fieldsOf(from)
  return fieldsOf(to)
    .filter((field) => !before.includes(field))
    .join('&')
}

/** Applies changes. Those that are unknown or out of range are ignored. */
export function applyRaceSettingChanges(conditions: RaceConditions, changes: string): RaceConditions {
  return Object.assign({}, conditions, ...changes.split('&').map(changeOf))
}

function changeOf(field: string): Partial<RaceConditions> {
  const [name = '', value = ''] = field.split('=')
  const [where, when] = value.split('@')
  const position = REPLICA_POSITIONS.find((each) => each === where)
  const range =
    name === 'seed' ? { min: 0, max: 2 ** 32 - 1 } : RACE_SETTING_SLIDERS.find((each) => each.name === name)
  if (range !== undefined) return isWithin(value, range) ? { [name]: Number(value) } : {}
  if (name === 'slow' && position !== undefined) return { slow: position }
  if (name === 'crash' && value === 'none') return { crash: null }
  if (
    name === 'crash' &&
    position !== undefined &&
    isWithin(when ?? '', { min: 0, max: RACE_BASE_DURATION_MS })
  )
    return { crash: { position, atMs: Number(when) } }
  const protocols = RACE_PROTOCOL_NAMES.filter((each) => value.split(',').includes(each)).slice(
    0,
    COMPARED_PROTOCOLS_MAX,
  )
  return name === 'protocols' && protocols.length >= COMPARED_PROTOCOLS_MIN ? { protocols } : {}
}

const isWithin = (text: string, { min, max }: { min: number; max: number }): boolean =>
  /^\d+$/.test(text) && Number(text) >= min && Number(text) <= max
