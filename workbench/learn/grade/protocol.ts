/**
 * The line protocol between the grader and a student's replica. docs/learning/labs/protocol.md describes it.
 */
import type {
  AppendEntries,
  AppendReply,
  Config,
  LabNumber,
  LogEntry,
  StudentKeyVersion,
} from './contract.ts'

export type StudentReplicaInputEvent =
  | { readonly type: 'start'; readonly self: string }
  | ({ readonly type: 'config' } & Config)
  | { readonly type: 'put'; readonly request: number; readonly key: string; readonly value: string }
  | { readonly type: 'get'; readonly request: number; readonly key: string }
  | { readonly type: 'message'; readonly from: string; readonly message: unknown }
  | { readonly type: 'append-entries'; readonly log: readonly LogEntry[]; readonly message: AppendEntries }
  | {
      readonly type: 'refusal'
      readonly log: readonly LogEntry[]
      readonly nextIndex: number
      readonly reply: AppendReply
    }

export type StudentReplicaEffect =
  | { readonly type: 'hello'; readonly lab: LabNumber }
  | { readonly type: 'send'; readonly to: string; readonly message: unknown }
  | { readonly type: 'reply'; readonly request: number; readonly value?: string | null }
  | { readonly type: 'refuse'; readonly request: number }
  | { readonly type: 'caught-up'; readonly epoch: number }
  | {
      readonly type: 'done'
      readonly log: readonly number[]
      readonly versions?: readonly StudentKeyVersion[]
    }
  | { readonly type: 'append-reply'; readonly log: readonly LogEntry[]; readonly reply: AppendReply }
  | { readonly type: 'next-index'; readonly nextIndex: number }
  | { readonly type: 'error'; readonly text: string }

/** A turn is everything that a student's replica did in response to one event. */
export interface StudentTurn {
  /** The replica's outputs, such as messages and replies. The last one marks the end of the turn. */
  readonly effects: readonly StudentReplicaEffect[]
  /** The lines that the replica printed to its console. */
  readonly printed: readonly string[]
  /**
   * True if the replica's process has exited or was killed. The last item of `effects` is then an error with
   * the reason.
   */
  readonly isDead: boolean
}

/** The code that a student has handed in. */
export interface RunnableSubmission {
  readonly lab: LabNumber
  /** Sends an event to the named replica. Only one event may be in progress at a time. */
  turn(name: string, event: StudentReplicaInputEvent): Promise<StudentTurn>
}

export const isLastEffectOfTurn = ({ type }: StudentReplicaEffect): boolean =>
  !['send', 'reply', 'refuse', 'caught-up'].includes(type)

type FieldTest = (value: unknown) => boolean
type FieldRule = readonly [test: FieldTest, wanted: string]

const fieldOf = (value: unknown, name: string): unknown => (Object(value) as Record<string, unknown>)[name]
const isString: FieldTest = (value) => typeof value === 'string'
const isBoolean: FieldTest = (value) => typeof value === 'boolean'
const optional =
  (test: FieldTest): FieldTest =>
  (value) =>
    value === undefined || value === null || test(value)
const listOf =
  (test: FieldTest): FieldTest =>
  (value) =>
    Array.isArray(value) && value.every(test)
const having =
  (tests: Readonly<Record<string, FieldTest>>): FieldTest =>
  (value) =>
    Object.entries(tests).every(([name, test]) => test(fieldOf(value, name)))

const WHOLE_NUMBER: FieldRule = [Number.isInteger, 'a whole number']
const FIELDS: Readonly<Record<StudentReplicaEffect['type'], Readonly<Record<string, FieldRule>>>> = {
  hello: { lab: [(lab) => [1, 2, 3, 4].includes(lab as number), '1, 2, 3 or 4'] },
  send: {
    to: [isString, 'the name of a replica'],
    message: [(message) => message !== undefined, 'a JSON value'],
  },
  reply: { request: WHOLE_NUMBER, value: [optional(isString), 'a string or null'] },
  refuse: { request: WHOLE_NUMBER },
  'caught-up': { epoch: WHOLE_NUMBER },
  done: {
    log: [listOf(Number.isInteger), 'a list of request numbers'],
    versions: [
      optional(listOf(having({ key: isString, value: isString, clean: isBoolean }))),
      'a list like [{"key":"x","value":"v1","clean":true}]',
    ],
  },
  'append-reply': {
    log: [listOf(having({ term: Number.isInteger, command: isString })), 'a list of entries'],
    reply: [having({ success: isBoolean }), 'an object whose "success" is true or false'],
  },
  'next-index': { nextIndex: WHOLE_NUMBER },
  error: { text: [isString, 'a string'] },
}

type ParsedEffectLine =
  | { readonly type: 'valid'; readonly effect: StudentReplicaEffect }
  | { readonly type: 'invalid'; readonly error: string }

const invalid = (error: string): ParsedEffectLine => ({ type: 'invalid', error })

/** Parses one output line of a replica. The `error` of an invalid line is written for the student. */
export function parseEffectLine(line: string): ParsedEffectLine {
  let effect: unknown
  try {
    effect = JSON.parse(line)
  } catch {
    return invalid(
      `wrote a line that is not JSON: ${sanitizeForTerminal(line)}\nStandard output is for effects, one on each line. Print everything else to standard error.`,
    )
  }
  const [, fields] = Object.entries(FIELDS).find(([type]) => type === fieldOf(effect, 'type')) ?? []
  if (fields === undefined)
    return invalid(
      `wrote ${sanitizeForTerminal(line)}, but "type" must be one of ${Object.keys(FIELDS).join(', ')}`,
    )
  for (const [name, [test, wanted]] of Object.entries(fields))
    if (!test(fieldOf(effect, name)))
      return invalid(`wrote ${sanitizeForTerminal(line)}, but "${name}" must be ${wanted}`)
  return { type: 'valid', effect: effect as StudentReplicaEffect }
}

const LINE_CHARACTERS_MAX = 400

/** Prepares a student's line for a terminal: truncates it, and replaces control characters with `?`. */
export const sanitizeForTerminal = (line: string): string =>
  line.slice(0, LINE_CHARACTERS_MAX).replace(/[\0-\x08\n-\x1f\x7f-\x9f]/g, '?') +
  (line.length > LINE_CHARACTERS_MAX ? '…' : '')
