import type { ReplicaRecord } from '../../../chain/events.ts'
import { noOpProgramRunner } from '../../../chain/extensions/programs/programs.ts'
import { DamagedRowError } from '../../../chain/store/clean-store.ts'
import { type ChainConfig, isMemberOrJoiner } from '../../../protocol/chain-config.ts'
import type { ChainId, Epoch, LogPosition } from '../../../protocol/ids.ts'
import { asError } from '../../../runtime/as-error.ts'
import type { ChainLog } from '../../../storage/chain-log/chain-log.ts'
import type { ChainWalRecord } from '../../../storage/chain-log/chain-records.ts'
import { DeferredStore } from '../../../storage/deferred-store.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import type { WorkSigns } from '../health/work-signs.ts'
import type { SpaceMonitor } from '../space/space-monitor.ts'
import type { ChainConfigReceiver } from './config-receiver.ts'
import type { DamageTracker } from './damage-tracker.ts'
import type { DataServerForHost, ReplicaHostFactory } from './host-options.ts'
import { type HostedReplicas, logIfEntryUndecodable } from './hosted-replicas.ts'
import type { ReplicaHost } from './replica-host.ts'
import type { TableKeeper } from './table-keeper.ts'

export interface DataServerForLifecycle extends ServerContext {
  readonly view: ClusterView
  readonly replicas: HostedReplicas
  readonly damage: DamageTracker
  readonly space: Pick<SpaceMonitor, 'isDiskFull' | 'mustPause' | 'overlayBytesMax'>
  readonly configs: Pick<ChainConfigReceiver, 'store'>
  readonly work: Pick<WorkSigns, 'advance'>
  readonly log: ChainLog
  readonly tables: Pick<TableKeeper, 'createTable'>
  readonly makeHost: ReplicaHostFactory
  readonly forHosts: DataServerForHost
}

/** Opens and removes the replicas of a data server, and tells them when their data is durable or damaged. */
export class ReplicaLifecycle {
  readonly #server: DataServerForLifecycle
  readonly #replicas: HostedReplicas

  constructor(server: DataServerForLifecycle) {
    this.#server = server
    this.#replicas = server.replicas
  }

  /**
   * Opens every chain that has a store or records here.
   * @throws if a store cannot be opened.
   */
  restore(records: Iterable<ChainWalRecord>): void {
    const { log, environment, view } = this.#server
    const byChain = log.recover(records)
    for (const chain of new Set([...byChain.keys(), ...environment.storedChains()])) {
      if (view.isRemoved(chain)) {
        this.remove(chain)
        continue
      }
      const hosted = this.#openUnlessDamaged(chain, byChain.get(chain) ?? [])
      if (hosted !== null) logIfEntryUndecodable(hosted, environment.logger)
    }
    this.#server.damage.tellReplicas()
  }

  /**
   * Opens a replica, and restores it if `records` are given. A store that is too damaged to be opened is set
   * aside, and the replica starts with an empty one.
   *
   * @returns null if this server takes no part in the chain (see `#staysOut`).
   */
  #openUnlessDamaged(chain: ChainId, records: readonly ReplicaRecord[] | null): ReplicaHost | null {
    const { damage } = this.#server
    const open = () => {
      const hosted = this.#open(chain)
      if (records !== null) hosted.restore(records)
      return hosted
    }
    if (this.#staysOut(chain)) return null
    try {
      return open()
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error
      this.#replicas.delete(chain)
      damage.report(chain, error.message)
    }
    if (this.#staysOut(chain)) return null
    // Keep the log's entries with the store. The replica may be unable to use them, but an operator can.
    const entries = (records ?? []).flatMap((record) =>
      record.type === 'entries' ? [...record.entries] : [],
    )
    damage.setAside(chain, 'unopenable', entries)
    return open()
  }

  /**
   * Whether this server takes no part in a chain, because its data is damaged and the protocol cannot rebuild
   * it. The files stay as they are.
   */
  #staysOut(chain: ChainId): boolean {
    const { damage, options } = this.#server
    return options.protocol.rebuildsDamagedMembers !== true && damage.reasonFor(chain) !== null
  }

  /** Tells a replica that its data is damaged. */
  tellDamaged(chain: ChainId, reason: string): void {
    this.#replicas.stepChain(chain, { type: 'damaged', reason })
    const config = this.#replicas.get(chain)?.config ?? null
    if (config !== null && this.#staysOut(chain)) this.#reportFailed(config)
  }

  /**
   * Passes a configuration from the coordinators to its replica. Opens the replica first if this server is a
   * member or the joiner. A store that cannot be opened counts as a storage failure. If the disk has no room
   * for the replica, or its damage cannot be repaired, the manager is told that the replica has failed.
   *
   * @param reason - why the manager wrote the configuration, for the logger.
   */
  adopt(config: ChainConfig, reason: string | null): void {
    const { id, view } = this.#server
    const { chain } = config
    if (view.isRemoved(chain) && !this.#replicas.has(chain)) return
    const hasPart = isMemberOrJoiner(config, id)
    if (hasPart && !this.#replicas.has(chain) && !this.#staysOut(chain)) {
      if (this.#server.space.isDiskFull) return this.#refuseForRoom(config)
      this.#tryOpen(chain)
    }
    this.#replicas.stepChain(chain, { type: 'config', config, reason })
    if (hasPart && this.#staysOut(chain)) this.#reportFailed(config)
  }

  /**
   * Notes a configuration that a replica has adopted, and stores it in the background unless
   * `ChainConfigReceiver` has already stored it.
   */
  remember(config: ChainConfig): void {
    const { view, configs } = this.#server
    view.learnConfig(config) // a peer may have sent it while the coordinators are down
    configs.store(config)
  }

  /**
   * Deletes the replica of a removed chain. If a crash interrupts the deletion, the server repeats it at its
   * next start.
   */
  remove(chain: ChainId): void {
    const { view, log, environment } = this.#server
    if (!view.isRemoved(chain)) return
    const closed = this.#replicas.get(chain)?.store.close()
    this.#replicas.delete(chain)
    log.forget(chain)
    environment.retainedLog?.forget(chain)
    this.#server.damage.forget(chain)
    if (closed === undefined) return environment.deleteStore(chain)
    closed
      .then(() => environment.deleteStore(chain))
      .catch((error) => this.#server.failStorage(asError(error)))
  }

  /**
   * Tells the manager that this server has no disk space for a new replica, so that it chooses another
   * server. This server's other chains are not affected.
   */
  #refuseForRoom(config: ChainConfig): void {
    const { chain } = config
    const { environment } = this.#server
    environment.logger.error(
      { chain, ...environment.disk?.() },
      `no room on the disk: ${chain} is refused. Make room`,
    )
    this.#reportFailed(config)
  }

  #reportFailed({ chain, epoch }: ChainConfig): void {
    const { id, options } = this.#server
    options.onReport(chain, {
      server: id,
      incarnation: this.#replicas.incarnation,
      epoch,
      suspects: null,
      state: 'failed',
    })
  }

  #tryOpen(chain: ChainId): void {
    try {
      this.#openUnlessDamaged(chain, null)
    } catch (error) {
      this.#server.failStorage(asError(error))
    }
  }

  #open(chain: ChainId): ReplicaHost {
    const server = this.#server
    const { limits = {}, programRunner = noOpProgramRunner } = server.options
    const table = server.tables.createTable()
    const store = server.environment.openStore(chain, {
      table,
      onFlushed: (applied, memberEpoch) => this.#onStoreFlushed(chain, applied, memberEpoch),
      onFailure: (error) => server.failStorage(error),
      onWork: server.work.advance,
      onDamage: (reason, where) => {
        // The table keeps a sound copy of a damaged value, because the repair that follows may have no other.
        // After any other damage, reads must meet the file as it is.
        if ((where?.row ?? null) === null) table?.forgetAll()
        server.damage.onStoreDamage(chain, reason, where)
      },
    })
    for (const row of store.meta.damagedRows ?? [])
      server.damage.onStoreDamage(chain, 'a row does not match its checksum', { key: null, row })
    const hosted = server.makeHost({
      chain,
      self: server.id,
      incarnation: this.#replicas.incarnation,
      store: new DeferredStore(store, server.work.advance),
      logOnDisk: server.environment.retainedLog?.indexOf(chain),
      limits,
      programRunner,
      server: server.forHosts,
    })
    this.#replicas.add(hosted, () => server.damage.tellMark(chain))
    return hosted
  }

  #onStoreFlushed(chain: ChainId, applied: LogPosition, memberEpoch: Epoch): void {
    const hosted = this.#replicas.get(chain)
    if (hosted === undefined) return
    hosted.onStoreFlushed(applied, memberEpoch)
    // If the chain has committed more meanwhile, its next flush releases records, so they need not be copied.
    if (hosted.store.isAt(applied))
      this.#server.log.copyForward(chain, () => hosted.checkpointRecords?.() ?? null)
  }

  /** Tells each replica how far the log has made its entries durable. */
  confirmDurable(): void {
    for (const [chain, { position, rewrites }] of this.#server.log.takeDurable(this.#keepsUp))
      this.#replicas.stepChain(chain, { type: 'durable', position, rewrites })
  }

  /**
   * Whether a chain's store keeps up with its writes. If not, the replica is not told that further entries
   * are durable. So nothing more commits, and the head soon answers OVERLOADED. This backpressure keeps a
   * slow disk from filling the memory. A chain below its even share of the limit is held back only if the
   * disk is short of room.
   */
  readonly #keepsUp = (chain: ChainId): boolean => {
    const { mustPause, overlayBytesMax } = this.#server.space
    if (mustPause) return false
    if ((this.#replicas.get(chain)?.store.overlayBytes ?? 0) * this.#replicas.size < overlayBytesMax)
      return true
    let bytes = 0
    for (const { store } of this.#replicas.values()) bytes += store.overlayBytes
    return bytes < overlayBytesMax
  }
}
