/** What the readers of the trace formats have in common. */
import { isWriteCommand, type RedisCommand } from '../../../server/redis/command.ts'
import type { RecordedRequest } from '../../../workbench/compare/trace/trace-summarizer.ts'

/** A time as the file has it. */
export interface RecordedTime {
  readonly recordedMs: number
  /** Whether the time is given in whole seconds, and so stands for any moment of that second. */
  readonly isWholeSecond: boolean
}

/** Its key and its sender are hashes. Two of them may be equal, but too seldom to matter. */
export interface RequestEntry extends RecordedTime, Omit<RecordedRequest, 'atMs'> {
  readonly type: 'request'
  readonly line: number
}

/** What one line of a trace says. A line with several keys gives one request for each. */
export type TraceEntry =
  | RequestEntry
  /** An operation that is unknown, or that reads and writes no key. */
  | { readonly type: 'left-out'; readonly name: string }
  | { readonly type: 'unreadable'; readonly line: number; readonly problem: string }

/** Whether a command reads or writes keys itself. MONITOR shows the commands of a script as lines of their own. */
export const accessesKeys = (command: Pick<RedisCommand, 'group' | 'keys' | 'keysOf' | 'flags'>): boolean =>
  command.group !== 'scripting' &&
  (command.keys ?? command.keysOf) !== undefined &&
  (isWriteCommand(command) || command.flags.includes('readonly'))

/** Only a plain word is named in a report. Anything else might be a key in the wrong column. */
export const leaveOut = (operation: string): TraceEntry => ({
  type: 'left-out',
  name: /^[a-z][a-z._]{0,23}$/i.test(operation) ? operation.toUpperCase() : 'other',
})
