/**
 * `GET /changes`: the changes of a prefix as server-sent events. The id of an event holds the position in
 * each chain, so a stream can resume at any server.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { badArgumentError, parsePrefixArgument } from '../../client/arguments.ts'
import type { Change, Watch } from '../../client/index.ts'
import { isSeenField } from '../../client/saved-positions.ts'
import { StoreError } from '../../protocol/errors.ts'
import { EVENT_STREAM_HEADERS, endWithFailureEvent, retryLine } from '../../runtime/http/event-stream.ts'
import { isExpiryOnlyChange, keyChangeToJson } from '../../runtime/json-records.ts'
import { type KeyCall, writeHead } from './call.ts'
import { shortClusterId } from './etags.ts'
import { jsonWithValue, sendPieces } from './long-answer.ts'
import { QueryParameters } from './request.ts'

/**
 * The saved positions of a watch (client/saved-positions.ts). A field with a chain's name is the seq at which
 * the stream resumes there. Any other field (`isSeenField`) names an entry that the stream has seen.
 */
type Positions = Readonly<Record<string, number>>

interface StreamOptions {
  /** The short id of the cluster. */
  readonly cluster: string
  readonly keysOnly: boolean
  /** Throws if the caller may no longer read the prefix. */
  readonly demandRead: () => void
}

/** A quiet stream sends an event id this often, so proxies keep it open and its position stays recent. */
const HEARTBEAT_MS = 5_000
/** How often the chains must confirm a stream, and how long that may take. */
const CONFIRMATION = { everyMs: 2_000, timeoutMs: 3_000 }
/** The event id after `POSITION_LOST`. A browser reconnects with it, gets the status 410, and gives up. */
const LOST_ID = 'lost'
/** The cluster and a position in each chain, such as `5f1c09ab,c0:17,c1:4`. */
const EVENT_ID = /^[\w-]+(,[\w-]+:[1-9]\d{0,15})+$/
const BEGIN_AGAIN = 'open a stream without an id, and then list the keys again'

export async function streamChanges(call: KeyCall): Promise<void> {
  const { request, response } = call
  const signal = call.signal()
  const parameters = new QueryParameters(call.query, ['prefix', 'keysOnly'])
  const prefix = parameters.bytes('prefix') ?? ''
  const keysOnly = parameters.flag('keysOnly')
  const demandRead = () => call.demand('read', parsePrefixArgument(prefix))
  demandRead()
  const client = await call.client()
  const cluster = shortClusterId(client.clusterId)
  const fromSeq = parseId(String(request.headers['last-event-id'] ?? ''), cluster)

  // A watch waits without a limit while a chain is down. This scan fails instead, and tells the caller.
  await client.scan({ prefix, pageSize: 1, signal }).next()
  const ending = new AbortController()
  const watchSignal = AbortSignal.any([signal, ending.signal])
  const watch = client.watch(prefix, { signal: watchSignal, ...(fromSeq !== null && { fromSeq }) })
  if (call.confirmsStream) confirmUntilAborted(watch, watchSignal).catch((error) => ending.abort(error))
  try {
    await watch.ready()
    writeHead(response, 200, EVENT_STREAM_HEADERS)
    await sendEvents(call, watch, { cluster, keysOnly, demandRead })
  } catch (caught) {
    const error = ending.signal.reason instanceof StoreError ? ending.signal.reason : caught
    if (!response.headersSent || !(error instanceof StoreError)) throw error
    endFailedStream(call, error)
  } finally {
    ending.abort()
    watch.close()
  }
}

/** Rejects as soon as the chains do not confirm in time that the watch has delivered all their changes. */
async function confirmUntilAborted(watch: Watch, signal: AbortSignal): Promise<never> {
  const { everyMs, timeoutMs } = CONFIRMATION
  for (;;) {
    await sleep(everyMs, undefined, { signal })
    if ((await orNullAfter(watch.caughtUp(), timeoutMs)) === null)
      throw new StoreError('TIMEOUT', `the cluster has not confirmed this stream in ${timeoutMs} ms`)
  }
}

/** Sends the event `ready`, and then the changes and heartbeats, until the watch ends. */
async function sendEvents(call: KeyCall, watch: Watch, options: StreamOptions): Promise<void> {
  const { cluster, demandRead } = options
  let { positions } = watch
  call.response.write(`${retryLine()}event: ready\ndata: {}\n${idLine(cluster, positions)}\n`)
  let page = watch.nextPage()
  for (;;) {
    const changes = await orNullAfter(page, HEARTBEAT_MS)
    demandRead()
    const isHeartbeatDue = changes === null
    if (isHeartbeatDue) {
      await call.client() // it throws if this server is cut off
      positions = watch.positions
      await sendPieces(call, [`${idLine(cluster, positions)}\n`])
      continue
    }
    const hasWatchEnded = changes.length === 0
    if (hasWatchEnded) return void call.response.end()
    for (const { key, field, value } of changes)
      call.hold(key.length + (field?.length ?? 0) + (value?.length ?? 0))
    const events = formatEvents(withPositions(changes, positions, watch), options)
    positions = watch.positions
    await sendPieces(call, events)
    call.release()
    page = watch.nextPage()
  }
}

function* formatEvents(
  changes: readonly [Change, Positions][],
  { cluster, keysOnly }: StreamOptions,
): Generator<string> {
  for (const [change, after] of changes) {
    const value = keysOnly || isExpiryOnlyChange(change) ? null : change.value
    yield 'data: '
    yield* jsonWithValue(keyChangeToJson(change, { keysOnly: true }), value)
    yield `\n${idLine(cluster, after)}\n` // last, so that a script never saves an id without its change
  }
}

function idLine(cluster: string, positions: Positions): string {
  const pairs = Object.entries(positions).map(([field, seq]) => `${field}:${seq}`)
  return `id: ${[cluster, ...pairs].join(',')}\n`
}

function endFailedStream({ response, signal }: KeyCall, error: StoreError): void {
  if (signal().aborted) return void response.end()
  if (error.code !== 'POSITION_LOST') return endWithFailureEvent(response, error)
  const lost = positionLostError('the changes since this id are no longer kept, or were rolled back')
  endWithFailureEvent(response, lost, LOST_ID)
}

const positionLostError = (why: string) => new StoreError('POSITION_LOST', `${why}; ${BEGIN_AGAIN}`)

/** Returns the positions in the id of an event, or null if there is no id, so that the stream begins now. */
function parseId(id: string, cluster: string): Positions | null {
  if (id === '') return null
  if (id === LOST_ID) throw positionLostError('this stream has missed changes')
  if (!EVENT_ID.test(id)) throw badArgumentError('Last-Event-ID: give the id of an earlier event')
  const [clusterOfId, ...pairs] = id.split(',')
  if (clusterOfId !== cluster) throw positionLostError('this id is from another cluster')
  return Object.fromEntries(pairs.map((pair) => pair.split(':')).map(([field, seq]) => [field, Number(seq)]))
}

/**
 * Pairs each change of a page with the positions from which a stream resumes after it. The position moves
 * past a log entry only at the entry's last change. So a stream that breaks inside a transaction repeats it.
 */
function withPositions(page: readonly Change[], before: Positions, { positions: end }: Watch) {
  const lastOfEntry = new Map(page.map((change) => [`${change.chain} ${change.seq}`, change]))
  // Begin with the chains' positions from before the page. Take the fields that name the newest entries seen
  // (`isSeenField`) from the page's end, because those cover every change of the page.
  let positions: Positions = Object.fromEntries([
    ...Object.entries(before).filter(([name]) => !isSeenField(name)),
    ...Object.entries(end).filter(([name]) => isSeenField(name)),
  ])
  return page.map((change): [Change, Positions] => {
    const { chain, seq } = change
    const next = lastOfEntry.get(`${chain} ${seq}`) === change ? seq + 1 : seq
    positions = { ...positions, [chain]: Math.min(next, end[chain] ?? next) }
    return [change, positions]
  })
}

async function orNullAfter<Value>(promise: Promise<Value>, ms: number): Promise<Value | null> {
  let timer: NodeJS.Timeout | undefined
  const timeout = new Promise<null>((resolve) => {
    timer = setTimeout(resolve, ms, null)
  })
  return Promise.race([promise, timeout]).finally(() => clearTimeout(timer))
}
