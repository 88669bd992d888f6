/**
 * Encodes the settings that the reader has changed in a race (a side-by-side run of several protocols) as
 * a part of the URL: `replicas=5&crash=first@1200`.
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
const SEED_RANGE = { min: 0, max: 2 ** 32 - 1 }

const fieldsOf = ({ crash, ...others }: RaceConditions): string[] => [
  ...Object.entries(others).map(([name, value]) => `${name}=${value}`),
  `crash=${crash === null ? 'none' : `${crash.position}@${crash.atMs}`}`,
]

/** Returns the settings in which `to` differs from `from`, as a part of a URL. */
export function encodeRaceSettingChanges({ from, to }: { from: RaceConditions; to: RaceConditions }): string {
  const before = fieldsOf(from)
  return fieldsOf(to)
    .filter((field) => !before.includes(field))
    .join('&')
}

/** Applies the changes in a URL. It ignores unknown settings, and values that are out of range. */
export function applyRaceSettingChanges(conditions: RaceConditions, changes: string): RaceConditions {
  return Object.assign({}, conditions, ...changes.split('&').map(parseChange))
}

function parseChange(field: string): Partial<RaceConditions> {
  const [name = '', value = ''] = field.split('=')
  if (name === 'crash') return parseCrash(value)
  if (name === 'slow') return parseSlowReplica(value)
  if (name === 'protocols') return parseProtocols(value)
  const range = name === 'seed' ? SEED_RANGE : RACE_SETTING_SLIDERS.find((slider) => slider.name === name)
  return range !== undefined && isWithin(value, range) ? { [name]: Number(value) } : {}
}

function parseCrash(value: string): Partial<RaceConditions> {
  if (value === 'none') return { crash: null }
  const { position, time } = splitPositionAndTime(value)
  if (position === undefined || !isWithin(time, { min: 0, max: RACE_BASE_DURATION_MS })) return {}
  return { crash: { position, atMs: Number(time) } }
}

function parseSlowReplica(value: string): Partial<RaceConditions> {
  const { position } = splitPositionAndTime(value)
  return position === undefined ? {} : { slow: position }
}

function parseProtocols(value: string): Partial<RaceConditions> {
  const names = value.split(',')
  const known = RACE_PROTOCOL_NAMES.filter((name) => names.includes(name))
  return known.length >= COMPARED_PROTOCOLS_MIN ? { protocols: known.slice(0, COMPARED_PROTOCOLS_MAX) } : {}
}

/** Splits a text such as `first@1200`. */
function splitPositionAndTime(value: string) {
  const [name, time = ''] = value.split('@')
  return { position: REPLICA_POSITIONS.find((position) => position === name), time }
}

const isWithin = (text: string, { min, max }: { min: number; max: number }): boolean =>
  /^\d+$/.test(text) && Number(text) >= min && Number(text) <= max
