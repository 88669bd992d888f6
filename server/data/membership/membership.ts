/**
 * A data server's connection to the control plane. It keeps the session, lease, registration and reports, and
 * watches the configurations and the other servers (docs/internals/failover.md,
 * docs/internals/leases.md). No read or write waits for it.
 *
 * An *incarnation* is the server's membership during one coordinator session. The *registration* is the
 * ephemeral znode that tells the manager and the other servers about it.
 */

import type { Znode } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { keepSessionAlive } from '../../../client/coordinator/session-client.ts'
import { sleep } from '../../../client/sleep.ts'
import { isMemberOrJoiner } from '../../../protocol/chain-config.ts'
import type { ClusterOptions, ReplicaReport, ServerRegistration } from '../../../protocol/cluster.ts'
import type { HealthReport } from '../../../protocol/health.ts'
import { asChainId, type ChainId, type Incarnation, type ServerId } from '../../../protocol/ids.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../../protocol/versions.ts'
import { ANY_VERSION } from '../../../protocol/zookeeper/ops.ts'
import { asError } from '../../../runtime/as-error.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainConfigFromJson,
  chainConfigPath,
  changeReasonFromConfigJson,
  clusterIdFromConfigJson,
  clusterOptionsFromJson,
  incarnationPath,
  serverRegistrationFromJson,
  serverRegistrationPath,
} from '../../../runtime/cluster-znodes.ts'
import type { ControlPlaneEnvironment } from '../../../runtime/control-environment.ts'
import {
  ClusterIdentityVerifier,
  type ClusterVerifiedSession,
  COORDINATOR_ACCESS_DENIED_MESSAGE,
} from './cluster-verifier.ts'
import { isConnectionOrSessionLost } from './coordinator-errors.ts'
import type { IncarnationState } from './incarnation.ts'
import { ServerLease } from './lease.ts'
import type { DataServerForMembership, MembershipOptions } from './membership-options.ts'
import { StatusReportPublisher } from './reports.ts'

const decoder = new TextDecoder()
/** How often a server checks whether its registration has changed, or a report must be written again. */
const REFRESH_MS = 500
/** The pause before the next try to register grows by this step. */
const REGISTER_PAUSE_STEP_MS = 100
const REGISTER_PAUSE_MS_MAX = 1000
/** How many of its former incarnations a process names in its registration. */
const FORMER_INCARNATIONS_MAX = 16

export class ClusterMembershipAgent {
  readonly #options: MembershipOptions
  readonly #server: DataServerForMembership
  readonly #environment: ControlPlaneEnvironment
  readonly #logger: ControlPlaneEnvironment['logger']
  readonly #clusterVerifier: ClusterIdentityVerifier
  #incarnation: IncarnationState | null = null
  #formerIncarnations: Incarnation[] = []
  #isStopped = false

  constructor(options: MembershipOptions) {
    this.#options = options
    this.#server = options.server
    this.#environment = options.environment
    this.#logger = options.environment.logger
    this.#clusterVerifier = new ClusterIdentityVerifier(options)
  }

  /**
   * Registers the server with the coordinators, as the incarnation `number`. If the session is lost later,
   * the server registers again by itself, with a higher number.
   */
  start(number: Incarnation): void {
    this.#inBackground(this.#connectToOwnCluster(() => number))
  }

  /**
   * Connects to the coordinators of our own cluster, and then begins an incarnation. Meanwhile the server
   * keeps serving its chains.
   *
   * @param nextNumber - returns the number of the incarnation, or null if none can begin.
   */
  async #connectToOwnCluster(nextNumber: () => Incarnation | Promise<Incarnation | null>): Promise<void> {
    const found = await this.#clusterVerifier.find()
    if (found === null) return
    this.#options.savedState?.learnOptions(found.options)
    const number = await nextNumber()
    if (this.#isStopped || number === null) return found.client.close()
    this.#beginIncarnation(found, number)
  }

  #beginIncarnation({ client, askedMs, clusterVersion }: ClusterVerifiedSession, number: Incarnation): void {
    const incarnation: IncarnationState = {
      client,
      number,
      askedMs,
      clusterVersion,
      isRegistered: false,
      published: null,
      refreshTimer: null,
      lease: null,
      refusal: null,
      isWatching: false,
      watchedChains: new Set(),
      serversBeingRead: new Set(),
      ownChains: new Set(),
      reports: new StatusReportPublisher({
        client,
        server: this.#server.id,
        environment: this.#environment,
        isCurrent: () => this.#isCurrent(incarnation),
        onError: (error) => {
          if (!isConnectionOrSessionLost(error)) this.#onRefused(incarnation, error)
        },
      }),
    }
    this.#incarnation = incarnation
    client.onState((state) => {
      if (this.#incarnation !== incarnation) return
      this.#logger.info({ state, session: client.session.sessionId.toString(16) }, 'coordinator session')
      if (incarnation.isRegistered)
        this.#server.setRegistrationState(state === 'connected' ? state : 'disconnected')
      if (state === 'connected') this.#onConnected(incarnation)
      if (state === 'expired') this.#endAndReconnect(incarnation, 'the session expired')
    })
    if (client.state === 'connected') this.#onConnected(incarnation)
    if (client.state === 'expired') this.#endAndReconnect(incarnation, 'the session expired')
  }

  #onConnected(incarnation: IncarnationState): void {
    this.#watch(incarnation)
    // Write the registration and all reports again. Coordinators that were restored from an old backup may
    // know the session but lack its writes.
    this.#inBackground(
      incarnation.isRegistered ? this.#publish(incarnation, 'always') : this.#register(incarnation),
    )
    incarnation.reports.repeatAll()
    incarnation.lease?.rereadFence()
    incarnation.refreshTimer ??= this.#environment.timers.every(REFRESH_MS, () => {
      this.#inBackground(this.#publish(incarnation, 'if-changed'))
      incarnation.reports.repeatUnconfirmed()
    })
  }

  /** Ends an incarnation whose session has not expired. It drops the lease before it closes the session. */
  #giveUp(incarnation: IncarnationState, why: string): void {
    this.#endAndReconnect(incarnation, why)
    this.#inBackground(incarnation.client.close())
  }

  /** Runs a task that is not awaited. The task handles its expected errors, so a rejection is a bug. */
  #inBackground(work: Promise<void>): void {
    work.catch(this.#environment.onBug)
  }

  /**
   * Ends an incarnation whose session has expired or is given up. The lease cannot be renewed any more, so it
   * ends now, and strong reads must check with the whole chain (by a barrier).
   *
   * The server does not leave its chains yet. It may have reached the coordinators of another cluster, which
   * also report an unknown session as expired. It leaves only after it has found its own cluster again.
   */
  #endAndReconnect(incarnation: IncarnationState, why: string): void {
    this.#endIncarnation(incarnation)
    this.#formerIncarnations = [...this.#formerIncarnations, incarnation.number].slice(
      -FORMER_INCARNATIONS_MAX,
    )
    if (this.#isStopped || this.#server.storageError !== null) return
    this.#logger.warn(`${why}: looking for the coordinators of this cluster`)
    this.#inBackground(this.#connectToOwnCluster(() => this.#rejoin()))
  }

  /** Leaves all chains, and returns the number of a new incarnation. Returns null if the disk has failed. */
  async #rejoin(): Promise<Incarnation | null> {
    this.#server.loseSession()
    let next: Incarnation
    try {
      next = await this.#options.nextIncarnation()
    } catch (error) {
      this.#onIncarnationNotStored(asError(error))
      return null
    }
    if (this.#isStopped) return null
    this.#logger.warn({ incarnation: next }, 'rejoining as a new incarnation')
    this.#server.beginIncarnation(next)
    return next
  }

  // Mutant: full-disk-ends-process
  #onIncarnationNotStored(error: Error): void {
    this.#server.failStorage(error)
  }

  #endIncarnation(incarnation: IncarnationState): void {
    incarnation.refreshTimer?.cancel()
    incarnation.lease?.end()
    this.#server.setRegistrationState('unregistered')
    if (this.#incarnation === incarnation) this.#incarnation = null
  }

  get #registrationPath(): string {
    return serverRegistrationPath(this.#server.id)
  }

  /**
   * Returns the path of the ephemeral znode that stands for one incarnation of this server. Writes to the
   * registration check that this znode exists, so a delayed write of an earlier incarnation fails.
   */
  #incarnationPath(number: Incarnation): string {
    return incarnationPath(this.#server.id, number)
  }

  #registration(incarnation: IncarnationState): string {
    const space = this.#server.space?.registered
    const registration: ServerRegistration = {
      ...this.#options.registration,
      clusterId: this.#options.clusterId,
      incarnation: incarnation.number,
      ...(this.#formerIncarnations.length > 0 && { formerIncarnations: this.#formerIncarnations }),
      holds: this.#server.holds,
      ...(this.#server.seen !== undefined && { seen: this.#server.seen }),
      sessionTimeoutMs: incarnation.client.session.timeoutMs,
      ...(this.#options.sessionTimeoutMs === null && { followedTimeoutMs: incarnation.askedMs }),
      draining: false,
      ...(this.#server.isFull && { full: true }),
      ...(space !== undefined && { space }),
      protocolVersion: SUPPORTED_PROTOCOL_VERSIONS.newest,
    }
    return JSON.stringify(registration)
  }

  async #register(incarnation: IncarnationState): Promise<void> {
    for (let tries = 0; this.#isCurrent(incarnation) && !incarnation.isRegistered; tries++) {
      const json = this.#registration(incarnation)
      try {
        await incarnation.client.multi([
          { type: 'check', path: CLUSTER_ZNODE_PATHS.cluster, version: incarnation.clusterVersion },
          { type: 'create', path: this.#incarnationPath(incarnation.number), data: null, ephemeral: true },
          { type: 'create', path: this.#registrationPath, data: json, ephemeral: true },
        ])
        incarnation.published = json
        this.#onRegistered(incarnation)
      } catch (error) {
        if (isConnectionOrSessionLost(error)) return // the next connection, or the next incarnation, tries again
        if (isCoordinatorError(error, 'NODE_EXISTS')) await this.#removeEarlierRegistration(incarnation)
        // BAD_VERSION means that the znode with the cluster's id has changed. It needs no handling here,
        // because the watch on that znode checks whether the coordinators still belong to our cluster.
        else if (!isCoordinatorError(error, 'NO_NODE', 'BAD_VERSION')) this.#onRefused(incarnation, error)
        await sleep(
          this.#environment.timers,
          Math.min(REGISTER_PAUSE_STEP_MS * (tries + 1), REGISTER_PAUSE_MS_MAX),
        )
      }
    }
  }

  /**
   * Deletes the existing registration under this server's id, if an earlier incarnation of the same data
   * directory wrote it. That incarnation is over, because this process holds the directory's lock, so there
   * is no need to wait for its session to expire. A server with another directory, or with a copy of this
   * one, may still be alive, so its registration stays. If this incarnation wrote the registration itself, it
   * now counts as registered.
   *
   * The earlier incarnation's znode is deleted too, and every write to a registration checks that znode.
   * Otherwise:
   * 1. n1 sends its registration to a coordinator with a slow link to the leader, and is killed.
   * 2. Its next incarnation registers through another coordinator, joins, and serves.
   * 3. The old write arrives. The registration now names the old incarnation, and the manager drops n1.
   *
   * Each write of the lease checks that znode too, so that it cannot shorten a lease of the next incarnation.
   */
  async #removeEarlierRegistration(incarnation: IncarnationState): Promise<void> {
    try {
      const { data, stat } = await incarnation.client.getData(this.#registrationPath)
      if (!this.#isCurrent(incarnation)) return // the znode may belong to our next session by now
      const earlier = serverRegistrationFromJson(decoder.decode(data))
      if (
        stat.ephemeralOwner === incarnation.client.session.sessionId &&
        earlier?.incarnation === incarnation.number
      ) {
        return this.#onRegistered(incarnation) // our create succeeded, but its reply was lost
      }
      if (earlier === null) {
        this.#logger.error(
          { znode: this.#registrationPath },
          `${this.#registrationPath} is not a valid registration: delete it, so that this server can register`,
        )
        return
      }
      if (earlier.dataId !== this.#options.registration.dataId) {
        this.#logger.error(
          { id: this.#server.id, other: earlier },
          'another server with a different data directory uses this id: give this server another --id, or stop that one',
        )
        return
      }
      const { copyId } = this.#options.registration
      if ((earlier.copyId ?? copyId) !== copyId) return await this.#options.onOtherCopy?.(incarnation.client)
      await incarnation.client.multi([
        { type: 'delete', path: this.#incarnationPath(earlier.incarnation) },
        { type: 'delete', path: this.#registrationPath, version: stat.version },
      ])
    } catch (error) {
      if (!this.#isCurrent(incarnation)) return
      if (isCoordinatorError(error, 'NO_NODE')) await this.#deleteIncarnationZnode(incarnation)
      else if (!isConnectionOrSessionLost(error) && !isCoordinatorError(error, 'BAD_VERSION'))
        this.#onRefused(incarnation, error)
    }
  }

  /** Deletes the ephemeral znode of this incarnation, after an operator has deleted the registration. */
  async #deleteIncarnationZnode(incarnation: IncarnationState): Promise<void> {
    try {
      await incarnation.client.delete(this.#incarnationPath(incarnation.number))
    } catch (error) {
      if (!isConnectionOrSessionLost(error) && !isCoordinatorError(error, 'NO_NODE'))
        this.#onRefused(incarnation, error)
    }
  }

  #onRegistered(incarnation: IncarnationState): void {
    incarnation.isRegistered = true
    if (!this.#isCurrent(incarnation)) return
    this.#logger.info({ incarnation: incarnation.number }, 'registered')
    this.#server.setRegistrationState('connected')
    if (incarnation.lease !== null) return
    incarnation.lease = new ServerLease({
      client: incarnation.client,
      server: this.#server,
      incarnation: incarnation.number,
      steadyMs: this.#options.steadyLeaseMs,
      timers: this.#environment.timers,
      loadConfigurations: () => this.#loadConfigurations(incarnation),
      onRefused: (error) => this.#onRefused(incarnation, error),
    })
    this.#inBackground(incarnation.lease.run())
  }

  /**
   * Writes the registration again, and registers anew if it was deleted. With `if-changed`, an idle server
   * writes nothing, because its registration does not change.
   */
  async #publish(incarnation: IncarnationState, when: 'always' | 'if-changed'): Promise<void> {
    if (!incarnation.isRegistered || !this.#isCurrent(incarnation)) return
    const json = this.#registration(incarnation)
    if (when === 'if-changed' && json === incarnation.published) return
    incarnation.published = json
    try {
      await incarnation.client.multi([
        { type: 'check', path: this.#incarnationPath(incarnation.number), version: ANY_VERSION },
        { type: 'setData', path: this.#registrationPath, data: json },
      ])
    } catch (error) {
      incarnation.published = null
      if (isConnectionOrSessionLost(error)) return
      if (!isCoordinatorError(error, 'NO_NODE')) return this.#onRefused(incarnation, error)
      if (!incarnation.isRegistered) return
      incarnation.isRegistered = false // an operator has deleted the registration
      await this.#register(incarnation)
    }
  }

  /** Tells the lease that a replica has a reader. See `ServerLease.noteReader`. */
  noteReader(isCaching: boolean): boolean {
    return this.#incarnation?.lease?.noteReader(isCaching) ?? false
  }

  /**
   * Logs that the coordinators have refused a request, unless the last refusal had the same code. Possible
   * causes are an ACL set by the manager, the secret of another cluster, or a quota. The server keeps
   * retrying, because a server that holds data must not stop whatever the coordinators reply. Meanwhile it
   * has no lease, so it answers strong reads only after checking with the whole chain.
   */
  #onRefused(incarnation: IncarnationState, error: unknown): void {
    if (!isCoordinatorError(error)) throw error
    if (incarnation.refusal === error.code) return
    incarnation.refusal = error.code
    this.#logger.error(
      error.code === 'NO_AUTH'
        ? COORDINATOR_ACCESS_DENIED_MESSAGE
        : `the coordinators refuse this server: ${error.message}`,
    )
  }

  #isCurrent(incarnation: IncarnationState): boolean {
    return this.#incarnation === incarnation && !this.#isStopped
  }

  #watch(incarnation: IncarnationState): void {
    if (incarnation.isWatching) return
    incarnation.isWatching = true
    incarnation.client.watchData(CLUSTER_ZNODE_PATHS.cluster, (znode) => {
      if (this.#isCurrent(incarnation)) this.#onCluster(incarnation, znode)
    })
    this.#options.onSession?.(incarnation.client)
    incarnation.client.watchChildren(CLUSTER_ZNODE_PATHS.servers, (servers) => {
      this.#server.learnRegistered?.(servers ?? [])
      for (const id of servers ?? []) this.#inBackground(this.#readServerRegistration(incarnation, id))
      if (servers?.includes(this.#server.id) !== true)
        this.#inBackground(this.#publish(incarnation, 'always'))
    })
    incarnation.client.watchChildren(CLUSTER_ZNODE_PATHS.chains, (chains) => {
      for (const id of chains ?? []) this.#watchChain(incarnation, asChainId(id))
    })
  }

  /**
   * Handles a change of the znode that holds the cluster's id. If it now names another cluster, this server
   * gives up its session. If it was only deleted, the server continues, because the other znodes are still
   * those of our cluster.
   */
  #onCluster(incarnation: IncarnationState, znode: Znode | null): void {
    if (znode === null) return this.#logInvalidZnode(CLUSTER_ZNODE_PATHS.cluster, 'is gone')
    incarnation.clusterVersion = znode.stat.version
    const options = clusterOptionsFromJson(decoder.decode(znode.data))
    const owner = options?.clusterId ?? null
    if (options !== null && owner === this.#options.clusterId) return this.#learnOptions(options)
    if (owner === null)
      return this.#logInvalidZnode(CLUSTER_ZNODE_PATHS.cluster, 'has no valid cluster options')
    this.#giveUp(incarnation, 'the coordinators no longer serve this cluster')
  }

  /** Stores the cluster's options, which an operator may have changed. An older generation is ignored. */
  #learnOptions(options: ClusterOptions): void {
    const { savedState } = this.#options
    if ((options.generation ?? 0) < (savedState?.options?.generation ?? 0)) return
    try {
      savedState?.learnOptions(options)
    } catch (error) {
      this.#server.failStorage(asError(error))
    }
  }

  /**
   * Reads the registration of an unknown server that has sent us a message. Usually a watch event announces
   * that server a moment later anyway. But coordinators that were restored from an old backup use old zxids
   * again, and send no events for zxids that this session has already seen.
   */
  onUnknownServer(server: ServerId): void {
    if (this.#incarnation !== null)
      this.#inBackground(this.#readServerRegistration(this.#incarnation, server))
  }

  /**
   * Reads another server's registration when it appears. It sets no watch on the data, because a busy
   * server rewrites its registration often.
   */
  async #readServerRegistration(incarnation: IncarnationState, id: string): Promise<void> {
    const path = serverRegistrationPath(id)
    if (incarnation.serversBeingRead.has(id)) return
    incarnation.serversBeingRead.add(id)
    let znode: Znode | null = null
    while (znode === null && this.#isCurrent(incarnation)) {
      try {
        znode = await incarnation.client.getData(path)
      } catch (error) {
        // Retry the read after a lost connection. The coordinators announce a new server only once, so
        // without a retry we would never learn its address, and could never reply to it. After any other
        // error, the server's next message causes a new read (`onUnknownServer`).
        if (!isCoordinatorError(error, 'CONNECTION_LOSS', 'SESSION_MOVED')) break
      }
    }
    incarnation.serversBeingRead.delete(id)
    if (znode === null || !this.#isCurrent(incarnation)) return
    const registration = serverRegistrationFromJson(decoder.decode(znode.data))
    // A registration under another server's name would direct messages to the wrong address.
    if (registration?.server !== id) this.#logInvalidZnode(path, 'is not a registration of that server')
    else this.#server.learnServer(registration)
  }

  #watchChain(incarnation: IncarnationState, chain: ChainId): void {
    const path = chainConfigPath(chain)
    if (incarnation.watchedChains.has(chain)) return
    incarnation.watchedChains.add(chain)
    incarnation.client.watchData(path, (znode) => {
      if (znode === null) return
      const passed = this.#passConfiguration(incarnation, chain, znode)
      this.#inBackground(
        passed.then((problem) => (problem === null ? undefined : this.#logInvalidZnode(path, problem))),
      )
    })
  }

  /**
   * Passes a chain's configuration to the server. Resolves when its replica has adopted it.
   *
   * @returns what is wrong with the znode, or null.
   */
  async #passConfiguration(
    incarnation: IncarnationState,
    chain: ChainId,
    { data }: Znode,
  ): Promise<string | null> {
    if (!this.#isCurrent(incarnation)) return null
    const json = decoder.decode(data)
    const config = chainConfigFromJson(chain, json)
    if (config === null) return 'is not a configuration of that chain'
    if ((clusterIdFromConfigJson(json) ?? this.#options.clusterId) !== this.#options.clusterId)
      return 'holds a configuration of another cluster'
    if (isMemberOrJoiner(config, this.#server.id)) incarnation.ownChains.add(chain)
    else incarnation.ownChains.delete(chain)
    await this.#server
      .learnConfig(config, changeReasonFromConfigJson(json))
      .catch((error: Error) => this.#server.failStorage(error))
    return null
  }

  /**
   * Reads the configurations of all chains now, because the watches may be behind. If the znode of one of
   * this server's chains is invalid or gone, it waits until that znode is repaired. The lost configuration
   * may have dropped this server.
   */
  async #loadConfigurations(incarnation: IncarnationState): Promise<void> {
    for (let tries = 0; this.#isCurrent(incarnation); tries++) {
      const unreadable = await this.#loadConfigurationsOnce(incarnation)
      // Mutant: unreadable-configuration-trusted
      const isComplete = unreadable.length === 0
      if (isComplete) return
      if (tries === 0)
        this.#logger.error(
          { znodes: unreadable.map(chainConfigPath) },
          'a configuration cannot be read: strong reads are slower until it is corrected',
        )
      await sleep(this.#environment.timers, REFRESH_MS)
    }
  }

  /**
   * Reads the configuration of every chain, and passes it to the server.
   * @returns those of this server's chains whose configuration is invalid or gone.
   */
  async #loadConfigurationsOnce(incarnation: IncarnationState): Promise<ChainId[]> {
    const { client, ownChains } = incarnation
    const chains = (await client.getChildren(CLUSTER_ZNODE_PATHS.chains)).map(asChainId)
    const problems = await Promise.all(
      chains.map(async (chain) =>
        this.#passConfiguration(incarnation, chain, await client.getData(chainConfigPath(chain))),
      ),
    )
    const readable = new Set(chains.filter((_, i) => problems[i] === null))
    return [...ownChains].filter((chain) => !readable.has(chain))
  }

  /** Logs an invalid znode, which any client may have written. The server keeps using the earlier content. */
  #logInvalidZnode(path: string, problem: string): void {
    this.#logger.error({ znode: path }, `${path} ${problem}: ignored; correct or delete it`)
  }

  /** Sends a replica's report to the manager. The newest report replaces the earlier ones. */
  report(chain: ChainId, report: ReplicaReport): void {
    if (report.incarnation === this.#incarnation?.number) this.#incarnation.reports.send(chain, report)
  }

  /** Keeps the session alive during long work. It does not renew the lease. */
  // Mutant: session-ends-in-long-work
  keepAlive(): void {
    if (this.#incarnation !== null) keepSessionAlive(this.#incarnation.client)
  }

  /**
   * Publishes the server's health report.
   * @returns false if its incarnation is not registered yet.
   */
  reportHealth(report: HealthReport): boolean {
    const incarnation = this.#incarnation
    if (incarnation?.number !== report.incarnation || !incarnation.isRegistered) return false
    incarnation.reports.sendHealth(report)
    return true
  }

  /** Whether a coordinator is connected, and the newest health report has been stored. */
  get isHealthReported(): boolean {
    const incarnation = this.#incarnation
    return incarnation?.client.state === 'connected' && incarnation.reports.isHealthConfirmed
  }

  /**
   * Returns the lease and closes the session, so that the manager does not wait for them. The server must
   * have stopped serving, or its disk must have failed.
   */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#clusterVerifier.stop()
    const incarnation = this.#incarnation
    if (incarnation === null) return
    this.#endIncarnation(incarnation)
    await this.#server.delegations?.end()
    incarnation.lease?.returnAtStop()
    await incarnation.client.close()
  }
}
