/** Checks ReserveKept: a chain stops growing when the news of a member's full disk has reached its head. */
import { isHead, type Replica } from '../../../chain/state.ts'
import { isCollectionRoot, isReservedKey } from '../../../protocol/collections.ts'
import { asKey, type ChainId } from '../../../protocol/ids.ts'
import { isSpaceAtOrBelow } from '../../../protocol/space.ts'
import { ChainOutboxHost } from '../../../server/data/chain-host/outbox-host.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'
import { assertInvariant } from './violation.ts'

/** The observations since one member of one chain has found its disk full, within one epoch. */
interface FullDiskEpisode {
  readonly head: Replica
  readonly epoch: number
  /** The member's last entry at that time. Every ack of a later entry says that the disk is full. */
  readonly lastSeqBeforeFull: number
  /** The head's last entry when the first such ack was seen. No later entry may grow the store. */
  lastGrowingSeq: number | null
  /** The size of the head's store at the last check, or null while it may still grow. */
  size: StoreSize | null
}

interface StoreSize {
  /** The size of the plain keys and their values, plus one for each key, so that an empty row counts too. */
  readonly bytes: number
  /**
   * The versions of the collections. Sizes are compared only while these stay the same, because a write that
   * shrinks a collection may grow a plain key.
   */
  readonly collections: string
}

export class ReserveChecker {
  #episodes = new Map<string, FullDiskEpisode>()

  /** Checks all chains. A disk must not be emptied and filled again between two calls. */
  check(servers: readonly SimDataServer[], chains: readonly ChainId[]): void {
    const before = this.#episodes
    this.#episodes = new Map()
    for (const server of servers)
      for (const chain of chains) {
        const name = `${server.name} ${chain}`
        const fresh = beginEpisode(server, chain, servers)
        if (fresh === null) continue
        const previous = before.get(name)
        const episode = previous?.head === fresh.head && previous.epoch === fresh.epoch ? previous : fresh
        this.#episodes.set(name, episode)
        checkNoGrowth(episode, name)
      }
  }
}

/** Returns null unless the server is a serving member with a full disk, in a chain that moves no slots. */
function beginEpisode(
  server: SimDataServer,
  chain: ChainId,
  servers: readonly SimDataServer[],
): FullDiskEpisode | null {
  const member = isFull(server, chain) ? replicaOf(server, chain) : null
  if (!member?.serving || member.config === null || member.config.moving) return null
  const { epoch } = member.config
  const head = servers
    .map((one) => replicaOf(one, chain))
    .find((one) => one?.serving && one.config?.epoch === epoch && isHead(one))
  return head ? { head, epoch, lastSeqBeforeFull: member.log.last, lastGrowingSeq: null, size: null } : null
}

function checkNoGrowth(episode: FullDiskEpisode, who: string): void {
  const { log, downstream } = episode.head
  // A head may also learn of a commit from a version reply, which says nothing about disks.
  const acked = Math.min(log.commit.seq, downstream?.commit ?? log.commit.seq)
  if (episode.lastGrowingSeq === null && acked > episode.lastSeqBeforeFull) episode.lastGrowingSeq = log.last
  if (episode.lastGrowingSeq === null || log.commit.seq < episode.lastGrowingSeq) return
  const previous = episode.size
  const size = sizeOfStore(episode.head)
  episode.size = size
  assertInvariant(
    'ReserveKept',
    previous === null || previous.collections !== size.collections || size.bytes <= previous.bytes,
    who,
    () => `the store has grown from ${previous?.bytes} to ${size.bytes} bytes at seq ${log.commit.seq}`,
  )
}

function sizeOfStore({ store }: Replica): StoreSize {
  let bytes = 0
  let collections = ''
  const items = store.scan({ prefix: asKey(''), after: null, limit: Number.POSITIVE_INFINITY })
  for (const { key, value, version } of items)
    if (isCollectionRoot(value)) collections += ` ${version}`
    else if (!isReservedKey(key)) bytes += 1 + key.length + value.length
  return { bytes, collections }
}

/** Whether the disk is down to its reserve, and the server has registered the chain as full. */
function isFull({ disk: { space }, server }: SimDataServer, chain: ChainId): boolean {
  if (space === null || space.freeBytes > space.reserveBytes) return false
  return isSpaceAtOrBelow(server?.space.registered?.chains[chain]?.level ?? 'ample', 'full')
}

/** Returns the server's replica (chain or primary/backup), or null if it has none or a damaged one. */
function replicaOf(server: SimDataServer, chain: ChainId): Replica | null {
  const host = server.hosted(chain)
  const isIntact = server.stores.get(chain)?.damage === null
  return host instanceof ChainOutboxHost && isIntact && host.replica.damage === null ? host.replica : null
}
