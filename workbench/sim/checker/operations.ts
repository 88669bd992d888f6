/**
 * The parts of a history: operations that clients called, and the answers (Herlihy & Wing 1990, §2). Times
 * are numbers of one clock; only their order counts. Keys and values are strings in which every character is
 * one byte.
 */

import type {
  KvInput,
  KvOutput,
  RegisterInput,
  RegisterOutput,
  ZnodeInput,
  ZnodeOutput,
} from './operation-schemas.ts'

export type {
  KvInput,
  KvOutput,
  KvVersionedValue,
  KvWriteCondition,
  RegisterInput,
  RegisterOutput,
  ZnodeInput,
  ZnodeOutput,
} from './operation-schemas.ts'

/**
 * One operation. If its outcome is unknown, it is called open: it may take effect at any time after its call,
 * or never.
 */
export interface HistoryOperation<Input = unknown, Output = unknown> {
  readonly id: number
  /** The calling client. It runs one operation at a time. */
  readonly process: string
  readonly input: Input
  /** The answer, or null if none arrived. */
  readonly output: Output | null
  /** The time of the call. */
  readonly call: number
  /** The time of the answer, or `Infinity` if none arrived. */
  readonly return: number
}

/**
 * A line of a recorded history. An operation that ends with `fail` did not happen; one that ends with `info`
 * may have. `op` is the id of the operation, and links an answer to its call.
 */
export type HistoryEvent =
  | {
      readonly type: 'invoke'
      readonly op: number
      readonly process: string
      readonly time: number
      readonly input: KvInput | RegisterInput | ZnodeInput
    }
  | {
      readonly type: 'ok'
      readonly op: number
      readonly time: number
      readonly output: KvOutput | RegisterOutput | ZnodeOutput
    }
  | { readonly type: 'fail'; readonly op: number; readonly time: number; readonly reason: string }
  | { readonly type: 'info'; readonly op: number; readonly time: number; readonly reason: string }

/**
 * First line of a history file in our format. Each further line is a `HistoryEvent` as JSON, and each
 * `invoke` comes before its answer.
 */
export interface HistoryHeader {
  readonly format: 'catenary-history'
  readonly version: 1
  readonly model: CheckerModelName
  /** Value of a register, or of each key, before the first operation. Default: none. */
  readonly initial?: string | null
  /** The origin of the history: seed, commit, command. It is only displayed. */
  readonly about?: Record<string, string | number>
}

/**
 * The name of a model. `register` is one value with read, write and cas. `key-value` has independent keys.
 * `transactions` also has operations on several keys. `znodes` is a tree with linearizable writes, whose
 * reads are ordered within each session.
 */
export type CheckerModelName = 'register' | 'key-value' | 'transactions' | 'znodes'
