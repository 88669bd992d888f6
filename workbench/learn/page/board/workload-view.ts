/** Builds the view of the newest operations of the workload's clients, from the history. */
import type { HistoryEvent, KvInput, KvOutput } from '../../../sim/checker/operations.ts'
import { truncateForDisplay } from './value-text.ts'
import { type ClientOperationView, OPERATIONS_SHOWN_MAX } from './view.ts'

/** The view is built often, so it searches only this many events at the end of the history. */
const EVENTS_MAX = 600

/**
 * Returns the newest operations of one client, oldest first. A client runs several callers, which the history
 * names `client-1/0`, `client-1/1` and so on.
 *
 * @param startUs - the simulator's time at which the run began.
 */
export function buildWorkloadOperationViews(
  events: readonly HistoryEvent[],
  client: string,
  startUs: number,
): ClientOperationView[] {
  const endByOperation = new Map<number, HistoryEvent>()
  const views: ClientOperationView[] = []
  for (let i = events.length - 1; i >= Math.max(0, events.length - EVENTS_MAX); i--) {
    const event = events[i]
    if (event === undefined || views.length >= OPERATIONS_SHOWN_MAX) break
    if (event.type !== 'invoke') endByOperation.set(event.op, event)
    else if (event.process.startsWith(`${client}/`))
      views.push(operationView(event, endByOperation.get(event.op), startUs))
  }
  return views.reverse()
}

function operationView(
  { op, input, time }: Extract<HistoryEvent, { type: 'invoke' }>,
  end: HistoryEvent | undefined,
  startUs: number,
): ClientOperationView {
  const { f: operationName, ...operands } = input as KvInput
  return {
    id: op,
    text: truncateForDisplay(`${operationName} ${formatValues(operands)}`),
    key: 'key' in operands ? operands.key : '',
    calledMs: (time - startUs) / 1000,
    returnedMs: end === undefined ? null : (end.time - startUs) / 1000,
    state: end === undefined ? 'open' : finalState(end),
    answer: end === undefined || end.type === 'invoke' ? null : answerText(end),
    checked: true,
  }
}

function finalState({ type }: HistoryEvent): ClientOperationView['state'] {
  if (type === 'ok') return 'ok'
  return type === 'fail' ? 'failed' : 'unknown'
}

const answerText = (end: Exclude<HistoryEvent, { type: 'invoke' }>): string =>
  end.type === 'ok' ? truncateForDisplay(formatValues(end.output as KvOutput)) : end.reason

const formatValues = (value: object): string =>
  Object.values(value)
    .map((part) => (typeof part === 'object' && part !== null ? JSON.stringify(part) : String(part)))
    .join(' ')
