/** Builds the view of the data servers. */

import { newestSlotHandover } from '../../../../chain/extensions/slots/slot-owner.ts'
import { waitingReadCount } from '../../../../chain/read-path.ts'
import { isJoiner, localDurableSeq, ownMemberRecord, type Replica } from '../../../../chain/state.ts'
import { memberIndex } from '../../../../protocol/chain-config.ts'
import { isReservedKey } from '../../../../protocol/collections.ts'
import { asSeq, type Key } from '../../../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../../../protocol/slots.ts'
import { CLOCK_DRIFT_FRACTION_MAX } from '../../../../protocol/timers.ts'
import { AbdHost } from '../../../protocols/abd/host.ts'
import type { SimProcess } from '../../../sim/kernel/process.ts'
import type { SimDataServer } from '../../../sim/server/sim-data-server.ts'
import { SLOW_MOTION_LEASE_MS } from './options.ts'
import { bytesToDisplayText, describeChainLogEntry } from './value-text.ts'
import {
  type ChainLogEntryView,
  KEYS_SHOWN_MAX,
  type KeyVersionView,
  type KeyView,
  type LeaseView,
  LOG_ENTRIES_SHOWN_MAX,
  type ProcessView,
  type ReplicaRole,
  type ReplicaView,
  type ServerView,
} from './view.ts'

/**
 * The part of a lease that a server uses. The rest is a margin for clock drift (docs/internals/leases.md).
 */
const USED_LEASE_MS = SLOW_MOTION_LEASE_MS * (1 - CLOCK_DRIFT_FRACTION_MAX)

export function buildProcessView(process: SimProcess): ProcessView {
  const { name, alive, paused, clockRate, costUs } = process
  const stateIfAlive = paused ? 'paused' : 'up'
  const state = alive ? stateIfAlive : 'crashed'
  return { name, state, clockRate, slowMs: costUs / 1000 }
}

/** @param startUs - the virtual time that the page displays as 0. */
export function buildServerView(server: SimDataServer, startUs: number): ServerView {
  const replicas = [...(server.replicas?.values() ?? [])]
  return {
    ...buildProcessView(server.process),
    replicas: [...replicas.map(replicaView), ...abdReplicaViews(server)],
    lease: leaseView(server.process, replicas, { lengthMs: USED_LEASE_MS, startUs }),
  }
}

/** Converts the expiry time of a lease from the server's own clock to the time that the page displays. */
function leaseView(
  process: SimProcess,
  replicas: readonly Replica[],
  { lengthMs, startUs }: { readonly lengthMs: number; readonly startUs: number },
): LeaseView | null {
  const leaseEndMs = Math.max(0, ...replicas.map(({ leaseUntil }) => leaseUntil))
  if (leaseEndMs <= 0) return null
  const nowMs = (process.kernel.scheduler.nowUs - startUs) / 1000
  return { untilMs: Math.round(nowMs + (leaseEndMs - process.nowMs()) / process.clockRate), lengthMs }
}

function replicaView(replica: Replica): ReplicaView {
  const { chain, config, serving, log, queries } = replica
  return {
    chain,
    role: roleOf(replica),
    epoch: config?.epoch ?? 0,
    serving,
    leaving: ownMemberRecord(replica)?.leaving ?? false,
    last: log.last,
    durable: localDurableSeq(replica),
    commit: log.commit.seq,
    log: logEntryViews(replica),
    keys: keyViews(replica),
    waitingReads: waitingReadCount(replica),
    query: queries[0]?.kind ?? null,
  }
}

/** Returns the views of the server's ABD replicas, which have no log and no position in a chain. */
function abdReplicaViews(server: SimDataServer): ReplicaView[] {
  return [...server.stores.keys()].flatMap((chain): ReplicaView[] => {
    const host = server.process.alive ? server.hosted(chain) : null
    if (!(host instanceof AbdHost)) return []
    const { epoch, serving, waitingReads = 0 } = host.status
    const { items } = host.registers.page(null, Infinity)
    const keys = items.slice(0, KEYS_SHOWN_MAX).map(
      ({ key, register: { tag, value } }): KeyView => ({
        key,
        versions: [{ version: tag.counter, value: bytesToDisplayText(value), state: 'tagged' }],
      }),
    )
    const withoutLog = { last: 0, durable: 0, commit: 0, log: [], query: null, leaving: false }
    return [
      {
        chain,
        role: host.abd === null ? 'outside' : 'member',
        epoch,
        serving,
        keys,
        waitingReads,
        ...withoutLog,
      },
    ]
  })
}

function roleOf(replica: Replica): ReplicaRole {
  const { config, self } = replica
  if (config === null) return 'outside'
  if (isJoiner(replica)) return 'joining'
  // The configuration may list this server, but with another incarnation. The replica is then `outside`.
  if (ownMemberRecord(replica) === null) return memberIndex(config, self) >= 0 ? 'outside' : 'removed'
  const position = memberIndex(config, self)
  if (config.members.length === 1) return 'only'
  if (position === 0) return 'head'
  return position === config.members.length - 1 ? 'tail' : 'middle'
}

function logEntryViews({ log }: Replica): ChainLogEntryView[] {
  const views: ChainLogEntryView[] = []
  for (let seq = Math.max(log.base.seq + 1, log.last - LOG_ENTRIES_SHOWN_MAX + 1); seq <= log.last; seq++) {
    const entry = log.entryAt(asSeq(seq))
    if (entry === null) continue
    const state = seq > log.commit.seq ? 'dirty' : 'clean'
    views.push({ seq, epoch: entry.epoch, text: describeChainLogEntry(entry), state })
  }
  return views
}

/**
 * Returns the keys to display for a replica, sorted, with their versions. At most `KEYS_SHOWN_MAX` fit, so
 * dirty keys are chosen first, and clean keys fill the rest.
 */
function keyViews(replica: Replica): KeyView[] {
  const { store, log } = replica
  const dirty = [...log.dirtyKeys()].slice(0, KEYS_SHOWN_MAX)
  const keys = new Set<Key>(dirty)
  for (const { key } of store.scan({ prefix: '' as Key, after: null, limit: KEYS_SHOWN_MAX })) {
    if (keys.size >= KEYS_SHOWN_MAX) break
    keys.add(key)
  }
  return [...keys]
    .filter((key) => !isReservedKey(key))
    .sort()
    .map((key) => {
      const versions: KeyVersionView[] = (log.dirtyVersions(key) ?? [])
        .map(
          ({ version, write }): KeyVersionView => ({
            version,
            value: bytesToDisplayText(write.value),
            state: 'dirty',
          }),
        )
        .reverse()
      const clean = store.get(key)
      if (clean !== null)
        versions.push({ version: clean.version, value: bytesToDisplayText(clean.value), state: 'clean' })
      return { key, versions, ...slotView(replica, slotOfKey(key)) }
    })
}

function slotView(replica: Replica, slot: number): Pick<KeyView, 'slot'> {
  const { config, chain } = replica
  if (rangesContainSlot(newestSlotHandover(replica)?.slots ?? [], slot)) return { slot: 'given up' }
  if (config === null || rangesContainSlot(config.slots, slot)) return {}
  return { slot: config.moving?.to === chain ? 'copy' : 'given up' }
}
