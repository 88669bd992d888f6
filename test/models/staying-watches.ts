import type {
  CoordinatorSocket,
  CoordinatorSocketEvents,
  SessionPlatform,
} from '../../client/coordinator/platform.ts'
import type { ZnodeChange } from '../../coordinator/znodes/tree.ts'
import type { ZkRequest } from '../../protocol/zookeeper/ops.ts'
import { RESERVED_XIDS } from '../../protocol/zookeeper/ops.ts'
import { PacketSplitter } from '../../protocol/zookeeper/packet-splitter.ts'
import {
  decodeRequest,
  decodeWatchNotification,
  splitReplyHeaderAndBody,
} from '../../protocol/zookeeper/packets.ts'

/** One committed change of the tree, with its zxid. */
export type CommittedChange = Pick<ZnodeChange, 'type' | 'path'> & { readonly zxid: number }

type Heard =
  | { readonly type: 'event'; readonly what: string }
  | {
      readonly type: 'reply'
      readonly request: ZkRequest | null
      readonly zxid: number
      readonly err: number
    }

interface Watch {
  readonly path: string
  readonly recursive: boolean
}

/** Records the events and replies that a client receives on each of its connections. */
export class WatchTranscript {
  readonly connections: Heard[][] = []

  over(platform: SessionPlatform): SessionPlatform {
    return {
      ...platform,
      dial: (address, events) => this.#listen((inner) => platform.dial(address, inner), events),
    }
  }

  #listen(
    dial: (events: CoordinatorSocketEvents) => CoordinatorSocket,
    events: CoordinatorSocketEvents,
  ): CoordinatorSocket {
    const heard: Heard[] = []
    this.connections.push(heard)
    const asked = new Map<number, ZkRequest>()
    const [out, inward] = [new PacketSplitter(), new PacketSplitter()]
    let first = { out: true, inward: true }
    const link = dial({
      onConnect: () => events.onConnect(),
      onClose: (reason) => events.onClose(reason),
      onData: (chunk) => {
        for (const packet of inward.push(chunk)) {
          if (!first.inward) heard.push(read(packet, asked))
          first = { ...first, inward: false }
        }
        events.onData(chunk)
      },
    })
    return {
      write: (bytes) => {
        for (const packet of out.push(bytes)) {
          const decoded = first.out ? null : decodeRequest(packet)
          if (decoded?.type === 'request') asked.set(decoded.xid, decoded.request)
          first = { ...first, out: false }
        }
        link.write(bytes)
      },
      destroy: () => link.destroy(),
    }
  }
}

function read(packet: Uint8Array, asked: ReadonlyMap<number, ZkRequest>): Heard {
  const { header, body: payload } = splitReplyHeaderAndBody(packet)
  if (header.xid === RESERVED_XIDS.notification) {
    const { type, path } = decodeWatchNotification(payload)
    return { type: 'event', what: `${type} ${path}` }
  }
  return { type: 'reply', request: asked.get(header.xid) ?? null, zxid: header.zxid, err: header.err }
}

/**
 * Checks the watch events before each reply. Every watched change up to the reply's zxid must have been
 * reported, once and in order, and no other change.
 *
 * @returns the number of checked events.
 * @throws if an event is missing, superfluous, too early or out of order.
 */
export function checkTranscript(
  connections: readonly (readonly Heard[])[],
  changes: readonly CommittedChange[],
): number {
  let checked = 0
  for (const connection of connections) {
    let watches: Watch[] = []
    let seen = 0
    let told: string[] = []
    for (const heard of connection) {
      if (heard.type === 'event') {
        if (watches.length > 0) told.push(heard.what)
        continue
      }
      const { zxid, request, err } = heard
      if (zxid <= 0) continue
      const due = changes
        .filter((change) => change.zxid > seen && change.zxid <= zxid)
        .flatMap((change) => eventsOf(change, watches))
      if (due.join() !== told.join())
        throw new Error(`up to ${zxid}, after ${seen}: told "${told.join()}", due "${due.join()}"`)
      checked += due.length
      told = []
      seen = zxid
      if (request !== null && err === 0) watches = [...watches, ...added(request)]
    }
  }
  return checked
}

function added(request: ZkRequest): Watch[] {
  if (request.type === 'addWatch') return [{ path: request.path, recursive: request.mode === 1 }]
  if (request.type !== 'setWatches2') return []
  return [
    ...request.persistent.map((path) => ({ path, recursive: false })),
    ...request.persistentRecursive.map((path) => ({ path, recursive: true })),
  ]
}

const NUMBERS = { created: 1, deleted: 2, 'data-changed': 3 } as const

function eventsOf({ type, path }: CommittedChange, watches: readonly Watch[]): string[] {
  const parent = path.slice(0, path.lastIndexOf('/')) || '/'
  const covers = (watch: Watch) =>
    watch.path === path || (watch.recursive && path.startsWith(watch.path === '/' ? '/' : `${watch.path}/`))
  const events = watches.some(covers) ? [`${NUMBERS[type]} ${path}`] : []
  const tellsChildren = watches.some((watch) => !watch.recursive && watch.path === parent)
  return type !== 'data-changed' && tellsChildren ? [...events, `4 ${parent}`] : events
}
