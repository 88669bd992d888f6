/** Runs a data server in a real process: with LMDB, a log, and this machine's sockets and timers. */
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { endWithBug } from '../../client/node-bug.ts'
import { nodeTimers } from '../../client/node-timers.ts'
import type { Principal } from '../../protocol/access.ts'
import { decodeRequests, type RequestBatch } from '../../protocol/codec/batch.ts'
import { encodeChainBodies } from '../../protocol/codec/chain-codec.ts'
import { encodeServerBodies } from '../../protocol/codec/client-codec.ts'
import { CodecError, UnreadableError } from '../../protocol/codec/fields.ts'
import { FrameError } from '../../protocol/frame.ts'
import { asChainId, asServerId } from '../../protocol/ids.ts'
import {
  type Address,
  TRANSPORT_LIMITS,
  type Transport,
  type TransportGroups,
} from '../../protocol/transport.ts'
import type { Certificates } from '../../transport/certificates.ts'
import { openServerTransport } from '../../transport/open-server.ts'
import { LeaseClock } from '../clock.ts'
import { closedLines } from '../closed-lines.ts'
import { packageVersion } from '../package-version.ts'
import type { LinkProof } from '../security/link-proof.ts'
import type { NodeTls } from '../security/tls.ts'
import type { DataDirectory } from '../storage/data-directory.ts'
import { type DiskSpace, diskSpaceAt } from '../storage/disk-space.ts'
import { isStoreWriting, openLmdbStore } from '../storage/lmdb-store.ts'
import { openWal, type Wal } from '../storage/wal/wal.ts'
import { storedRecords } from './chain-records.ts'
import type { ClusterMemory } from './cluster-memory.ts'
import { DataServer } from './data-server.ts'
import type { DataServerOptions } from './data-server-options.ts'
import { EncodedWal } from './encoded-wal.ts'
import type { Carrier, DataServerPorts, StoredRecord, Traffic, WalEvents } from './ports.ts'

interface OpenDataServerOptions extends DataServerOptions {
  readonly data: DataDirectory
  /** Default: none. */
  readonly memory?: ClusterMemory
  /** Default: asks the system about the disk that the data directory is on. */
  readonly disk?: () => DiskSpace
  readonly clusterName: string
  readonly transport: string
  readonly listen: Address
  /** The proof that both sides of a native connection must give. Default: nothing. */
  readonly proof?: LinkProof
  /** TLS of native connections over tcp. Default: null, none. */
  readonly tls?: NodeTls | null
  /**
   * Recognises clients by their certificates where there is no `proof`. Default: null, everybody is let in.
   */
  readonly certificates?: Certificates | null
  readonly logger: Logger
  /** Hears how long each fdatasync of the log took. */
  readonly syncTimes?: { add(ms: number): void }
}

/** A link that breaks again and again shows well enough in one line a second. */
const LINK_LINES_PER_SECOND = 1

/** Recovers what the disk holds, then listens. */
export async function openDataServer(options: OpenDataServerOptions): Promise<DataServer> {
  const { id, transport, clusterName, listen, proof, tls: secure = null, certificates, logger } = options
  const sent = { messages: 0, bodies: 0, bytes: 0 }
  const server = options.data.read(() => new DataServer(options, nodePorts(options, sent)))
  const linkBroke = closedLines(logger, 'the link with another server broke', LINK_LINES_PER_SECOND)
  const notSent = closedLines(logger, 'another server was not sent what it needs', LINK_LINES_PER_SECOND)
  const opened = await openServerTransport({
    transport,
    self: id,
    cluster: clusterName,
    listen,
    ...proof,
    secure,
    ...(certificates !== undefined && { certificates }),
    events: {
      onBody: (from, body, principal) => hear(server, from, body, principal),
      onDown: (peer, reason) => {
        if (server.view.knows(asServerId(peer))) linkBroke(peer, reason)
        server.onDown(peer)
      },
      onProtocolError: closedLines(logger, 'connection closed: not our protocol, or nobody of ours'),
    },
  })
  server.listen(carrierOver(opened.transport, sent, notSent, options.clusterId), opened.address)
  return server
}

/**
 * Decodes one message body and gives it to the server.
 *
 * @throws {FrameError} the body is malformed: the transport closes the connection that brought it, and
 * reports it once.
 */
export function hear(server: DataServer, from: string, body: Uint8Array, principal: Principal): void {
  try {
    server.incoming.onBatch(from, batchOf(body), principal)
  } catch (error) {
    if (!(error instanceof UnreadableError)) throw error
    if (principal.member) server.incoming.onUnreadable(asServerId(from), error)
    throw new FrameError(error.message)
  }
}

function batchOf(body: Uint8Array): RequestBatch {
  try {
    return decodeRequests(body)
  } catch (error) {
    const isOther = error instanceof UnreadableError || !(error instanceof CodecError)
    throw isOther ? error : new FrameError(error.message)
  }
}

type Sent = Omit<Traffic, 'syncs'>

/**
 * Encodes the messages of a server, and sends them over a transport.
 *
 * @param notSent - hears why the transport did not take a message for another server.
 * @param clusterId - the cluster that other servers must belong to. Default: the messages do not say.
 */
export const carrierOver = (
  transport: Transport,
  sent: { -readonly [Count in keyof Sent]: number },
  notSent: (to: string, reason: string) => void = () => {},
  clusterId = '',
): Carrier => ({
  toServer: (to, items) => {
    sent.messages += items.length
    for (const body of encodeChainBodies(items, clusterId)) {
      sent.bodies++
      sent.bytes += body.length
      if (!transport.send(to, body)) notSent(to, refusalOf(body))
    }
  },
  toClient: (to, messages) => encodeServerBodies(messages).every((body) => transport.send(to, body)),
  ...(transport.groups !== undefined && toGroups(transport.groups, clusterId, sent)),
  waitingBytes: (to) => transport.waitingBytes(to),
  flush: () => transport.flush(),
  setAddress: (server, address) => transport.setAddress(server, address),
  close: () => transport.close(),
})

const refusalOf = ({ length }: Uint8Array): string =>
  length > TRANSPORT_LIMITS.frameBytesMax
    ? `a body has ${length} bytes; the limit is ${TRANSPORT_LIMITS.frameBytesMax}`
    : `its queue has no room for ${length} bytes, or its address is not known`

const toGroups = (
  groups: TransportGroups,
  clusterId: string,
  sent: { -readonly [Count in keyof Sent]: number },
): Pick<Carrier, 'toAll' | 'hearAll'> => ({
  toAll: (chain, message) => {
    const [body] = encodeChainBodies([{ chain, message }], clusterId)
    if (body === undefined || !groups.send(chain, body)) return false
    sent.messages++
    sent.bodies++
    sent.bytes += body.length
    return true
  },
  hearAll: (chain) => groups.join(chain),
})

function nodePorts(options: OpenDataServerOptions, sent: Sent): DataServerPorts {
  const version = packageVersion()
  let log: Wal | null = null
  const chainsPath = join(options.data.path, 'chains')
  return {
    clock: new LeaseClock(),
    timers: nodeTimers,
    logger: options.logger,
    atTurnEnd: setImmediate,
    onBug: endWithBug,
    openWal: (events) => {
      const { wal, encoded, records } = openServerWal(options, events)
      log = wal
      return { wal: encoded, records }
    },
    storedChains: () => (existsSync(chainsPath) ? readdirSync(chainsPath).map(asChainId) : []),
    openStore: (chain, events) => openLmdbStore({ path: join(chainsPath, chain), ...events }),
    deleteStore: (chain) => rmSync(join(chainsPath, chain), { recursive: true, force: true }),
    disk: options.disk ?? (() => diskSpaceAt(options.data.path)),
    ...(options.memory !== undefined && { memory: options.memory }),
    resources: () => ({
      version,
      residentBytes: process.memoryUsage.rss(),
      uptimeMs: Math.round(performance.now()),
      traffic: { ...sent, syncs: log?.syncs ?? 0 },
    }),
  }
}

function openServerWal({ id, data, fsync, logger, syncTimes }: OpenDataServerOptions, events: WalEvents) {
  const { wal, replay } = openWal({
    directory: join(data.path, 'wal'),
    owner: `server ${id} ${data.dataId}`,
    fsync,
    ...(syncTimes !== undefined && { syncTimes }),
    ...events,
    // A sync would wait for the batch of a store, too.
    mayBlock: () => !isStoreWriting() && events.mayBlock?.() === true,
  })
  function* records(): Generator<StoredRecord> {
    for (const record of replay()) yield* storedRecords(record)
    if (wal.tornTail !== null)
      logger.warn(wal.tornTail, 'the log ended in an incomplete record, which was cut')
  }
  return { wal, encoded: new EncodedWal(wal), records: records() }
}
