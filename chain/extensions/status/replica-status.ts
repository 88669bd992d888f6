import { findMember } from '../../../protocol/chain-config.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import { describeChainRole } from '../../configuration.ts'
import { waitingReadCount } from '../../read-path.ts'
import { isRowLost, orIfDamaged } from '../../recovery/damage.ts'
import { describeDecodeFailure } from '../../recovery/decode-failures.ts'
import { isLeaseValid, type Replica } from '../../state.ts'
import { hasBackgroundWork } from '../background/background.ts'
import { newestSlotHandover } from '../slots/slot-owner.ts'
import { summarizeForeignKeys } from '../slots/slot-sweep.ts'
import { versionAtSeq } from '../versions/versions.ts'
import { waitingRequestCount } from '../waiting-requests.ts'

/** Describes one replica for status pages. */
export function replicaStatus(replica: Replica): ReplicaStatus {
  const { log, config, downstream, upstream } = replica
  const foreign = orIfDamaged(() => summarizeForeignKeys(replica), { copiedCount: 0, mayExist: true })
  const damagedRows = [...replica.damagedRows.keys()]
  return {
    chain: replica.chain,
    role: describeChainRole(replica),
    epoch: config?.epoch ?? 0,
    members: config?.members ?? [],
    joining: config?.joining ?? null,
    serving: replica.serving,
    leaving: config !== null && findMember(config, replica.self)?.leaving === true,
    last: log.last,
    durable: replica.incoming === null ? replica.walDurable : 0,
    upstreamDurable: replica.upstreamDurable,
    commit: log.commit.seq,
    logStart: orIfDamaged(() => versionAtSeq(replica, log.start.seq), log.commit.seq),
    dirty: log.dirtyCount,
    retainedBytes: log.retainedBytes,
    keys: replica.store.keyCount - foreign.copiedCount,
    holdsForeign: foreign.mayExist,
    hasGivenSlotsUp: orIfDamaged(() => newestSlotHandover(replica), null) !== null,
    sessions: replica.store.sessionCount,
    isLeaseValid: isLeaseValid(replica),
    leaseMs: Math.max(0, Math.round(replica.leaseUntil - replica.nowMs)),
    successor:
      downstream === null
        ? null
        : {
            server: downstream.server,
            lag: log.last - downstream.received,
            hopMs: Math.round(downstream.hopMs * 10) / 10,
          },
    predecessor: upstream === null ? null : { server: upstream.server, linked: upstream.linked },
    receivingSnapshot: replica.incoming !== null,
    delegations: replica.delegations.count,
    recalls: replica.delegations.recalls.count,
    delegationWaitMs: Math.round(replica.delegations.recalls.waitedMs),
    ...describeCrowd(replica),
    waitingReads: waitingReadCount(replica),
    suspects: replica.suspects,
    ...(damagedRows.length > 0 && {
      damagedRows: damagedRows.length,
      lostRows:
        replica.serving || replica.standsBy ? damagedRows.filter((row) => isRowLost(replica, row)).length : 0,
    }),
    ...(replica.store.refusalCount > 0 && { refusedKeys: replica.store.refusalCount }),
    ...(replica.scrub.rechecked.length > 0 && { recheckedRows: replica.scrub.rechecked.length }),
    unreadable:
      replica.decodeFailure === null
        ? null
        : { seq: replica.decodeFailure.seq, text: describeDecodeFailure(replica) ?? '' },
    counters: { ...replica.counters },
  }
}

/** A head counts as refusing mirrors for this long after a refusal. A refused mirror asks again sooner. */
const REFUSING_MS = 30_000

function describeCrowd({ delegations: { mirrors, pace }, nowMs }: Replica): Pick<ReplicaStatus, 'crowd'> {
  const isRefusing = nowMs - pace.refusedAtMs < REFUSING_MS
  if (pace.intervalMs === 0 && !isRefusing) return {}
  return { crowd: { mirrors: mirrors.mirrorCount, paceMs: pace.intervalMs, isRefusing } }
}

/**
 * Whether nothing in this replica waits for a retry or a timeout. Ticks may then be less frequent, unless a
 * key expires soon.
 */
export const isReplicaIdle = (replica: Replica): boolean =>
  replica.log.dirtyCount === 0 &&
  waitingRequestCount(replica) === 0 &&
  replica.queries.length === 0 &&
  replica.rowRequest === null &&
  !hasBackgroundWork(replica) &&
  replica.delegations.count === 0 &&
  replica.upstream?.linked !== false &&
  replica.slots.sweep === null &&
  !replica.config?.joining &&
  !replica.config?.moving
