/** The options that a data server gives to the host of a replica. replica-host.ts describes a host. */

import type { ProgramRunner } from '../../../chain/extensions/programs/programs.ts'
import type { ScrubConditions } from '../../../chain/extensions/scrub/scrub-state.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import type { LogOnDisk } from '../../../chain/log.ts'
import type { ChainId, Incarnation, ServerId } from '../../../protocol/ids.ts'
import type { ReplicationProtocolTraits } from '../../../protocol/replication.ts'
import type { ChainLog } from '../../../storage/chain-log/chain-log.ts'
import type { WalDurabilitySetting } from '../../../storage/chain-log/durability-setting.ts'
import type { DeferredStore } from '../../../storage/deferred-store.ts'
import type { CacheDelegationRelay } from '../clients/delegations.ts'
import type { LocalCalls } from '../clients/local-calls.ts'
import type { NativeProtocolListener } from '../clients/native-listener.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import type { CurrentIteration } from '../current-iteration.ts'
import type { HealthMonitor } from '../health/health-monitor.ts'
import type { WorkSigns } from '../health/work-signs.ts'
import type { OutgoingMessageBatcher } from '../network/outgoing.ts'
import type { PeerRouter } from '../network/peers.ts'
import type { ClientWorkScheduler } from '../scheduler.ts'
import type { SpaceMonitor } from '../space/space-monitor.ts'
import type { ChainSendQuotas } from './chain-send-quotas.ts'
import type { DamageTracker } from './damage-tracker.ts'
import type { HostedReplicas } from './hosted-replicas.ts'
import type { ReplicaHost } from './replica-host.ts'

/** A replication protocol as a server runs it: its traits, and the factory of its hosts. */
export interface ReplicationProtocol extends ReplicationProtocolTraits {
  readonly makeHost: ReplicaHostFactory
}

/**
 * Creates a host: the object that runs one replica inside the server. It is called once for each chain that
 * has a replica on this server.
 */
export type ReplicaHostFactory = (options: ReplicaHostOptions) => ReplicaHost

export interface ReplicaHostOptions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly incarnation: Incarnation
  readonly store: DeferredStore
  /** Describes the chain's entries in the server's log. If absent, the log cannot be read. */
  readonly logOnDisk?: LogOnDisk | undefined
  readonly limits: Partial<ChainLimits>
  readonly programRunner: ProgramRunner
  readonly server: DataServerForHost
}

/** The parts of the server that a host may use. */
export interface DataServerForHost extends ServerContext {
  readonly view: ClusterView
  readonly iteration: Pick<CurrentIteration, 'scheduleFlush' | 'hasTime'>
  readonly scheduler: ClientWorkScheduler
  readonly outgoing: OutgoingMessageBatcher
  readonly sendQuotas: Pick<ChainSendQuotas, 'maySend' | 'note'>
  readonly replicas: Pick<HostedReplicas, 'atPresentTime' | 'incarnation' | 'size'>
  readonly damage: DamageTracker
  readonly space: Pick<SpaceMonitor, 'spend' | 'mustPause'>
  readonly work: Pick<WorkSigns, 'nextStep'>
  readonly health: Pick<HealthMonitor, 'deliveredUntilMs' | 'refuses'>
  readonly peers: Pick<PeerRouter, 'sendToChain'>
  readonly delegations: Pick<
    CacheDelegationRelay,
    'recall' | 'onRecallsOpen' | 'onRecallEnded' | 'cpuShareOfEachHead'
  >
  readonly local: Pick<LocalCalls, 'reply' | 'isWanted' | 'later' | 'failAll'>
  readonly native: Pick<NativeProtocolListener, 'reply' | 'isWanted' | 'later' | 'onHeld'>
  readonly log: Pick<ChainLog, 'append' | 'hold' | 'release' | 'onStoreFlushed'>
  readonly durability: Pick<WalDurabilitySetting, 'policy'>
  readonly scrubs: ScrubConditions
}
