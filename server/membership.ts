/**
 * A data server's part in the control plane: its session, lease, registration and reports, and what it learns
 * about configurations and other servers (ARCHITECTURE §4, §5). Nothing on the data path waits for any of it.
 */

import type { Znode } from '../client/coordinator/api.ts'
import { CoordinatorError } from '../client/coordinator/errors.ts'
import type { ClusterOptions, ReplicaReport, ServerRegistration } from '../protocol/cluster.ts'
import { asChainId, type ChainId, type Incarnation, type ServerId } from '../protocol/ids.ts'
import {
  chainFromJson,
  chainPath,
  clusterOptionsFromJson,
  lifePath,
  ownerFromJson,
  PATHS,
  reasonFromJson,
  registrationFromJson,
  serverPath,
} from '../runtime/cluster-znodes.ts'
import type { ControlPorts } from '../runtime/control-ports.ts'
import { Lease } from './lease.ts'
import { codeOf, isGone, type Life } from './life.ts'
import type { MembershipOptions, MembershipServer } from './membership-ports.ts'
import { type FoundTree, OwnTree, SHUT_OUT } from './own-tree.ts'
import { Reports } from './reports.ts'
import { changeSession } from './session-change.ts'

const decoder = new TextDecoder()
const DELEGATIONS_END_PAUSE_MS = 10

export class Membership {
  readonly #options: MembershipOptions
  readonly #server: MembershipServer
  readonly #ports: ControlPorts
  readonly #logger: ControlPorts['logger']
  readonly #ownTree: OwnTree
  #life: Life | null = null
  #closed = false

  constructor(options: MembershipOptions) {
    this.#options = options
    this.#server = options.server
    this.#ports = options.ports
    this.#logger = options.ports.logger
    this.#ownTree = new OwnTree(options)
  }

  /** Begins the first life. After the loss of a session, the next life begins by itself. */
  start(incarnation: Incarnation): void {
    this.#inBackground(this.#findTree(() => incarnation))
  }

  /** Looks for the tree of our own cluster. Meanwhile the server goes on serving its chains. */
  async #findTree(admit: () => Incarnation): Promise<void> {
    const found = await this.#ownTree.find()
    if (found === null) return
    this.#options.memory?.learnOptions(found.options)
    const incarnation = admit()
    await this.#delegationsEnd()
    if (this.#closed) return found.client.close()
    this.#beginLife(found, incarnation)
  }

  /**
   * Waits until no client answers reads on behalf of the life that is over. Once the manager hears of the
   * next life, or sees the session closed, it drops the old one at once, and writes go on without it.
   */
  async #delegationsEnd(): Promise<void> {
    while (this.#server.isDelegating === true) await this.#pause(DELEGATIONS_END_PAUSE_MS)
  }

  /** @param old - the same incarnation on the session that this one replaces. */
  #beginLife(found: FoundTree, incarnation: Incarnation, old?: Life): Life {
    const { client, openedAtMs, askedMs, clusterVersion } = found
    const life: Life = {
      client,
      incarnation,
      askedMs,
      previous: old?.client ?? null,
      change: null,
      clusterVersion,
      registered: false,
      renewals: null,
      lease: new Lease({ openedAtMs, touchLagMs: this.#options.touchLagMs }),
      complained: false,
      refusal: null,
      watched: new Set(),
      reports: new Reports({
        client,
        server: this.#server.id,
        ports: this.#ports,
        isCurrent: () => this.#isCurrent(life) && life.previous === null,
        onError: (error) => isGone(error) || this.#onRefused(life, error),
      }),
    }
    old?.renewals?.cancel()
    old?.reports.passTo(life.reports)
    this.#life = life
    client.onState((state) => {
      if (this.#life !== life) return
      this.#logger.info({ state, session: client.session.sessionId.toString(16) }, 'coordinator session')
      if (state === 'connected') this.#onConnected(life)
      if (state === 'expired') this.#onExpired(life, 'the session expired')
    })
    if (client.state === 'connected') this.#onConnected(life)
    if (client.state === 'expired') this.#onExpired(life, 'the session expired')
    return life
  }

  #onConnected(life: Life): void {
    if (life.previous !== null) return
    this.#watch(life)
    this.#inBackground(life.registered ? this.#renew(life) : this.#register(life))
    // Coordinators that were restored from an old copy may know the session, and lack what it wrote.
    life.reports.repeatAll()
    life.renewals ??= this.#ports.timers.every(this.#renewEveryMs(life), () =>
      this.#inBackground(this.#renew(life)),
    )
  }

  /**
   * Moves to a new session if the wanted timeout has changed. It compares that with the timeout that the
   * session has asked for, because the coordinators may have granted another one.
   */
  #followTimeout(life: Life): void {
    if (!life.registered || life.change !== null || life.askedMs === this.#ownTree.wantedMs) return
    const change = changeSession(life, {
      ...{ server: this.#server, ownTree: this.#ownTree, timers: this.#ports.timers },
      isCurrent: (one) => this.#isCurrent(one),
      registration: (next) => this.#registration(next),
      continueOn: (found, old) => this.#beginLife(found, old.incarnation, old),
      onMoved: (next) => {
        this.#logger.info({ timeoutMs: next.client.session.timeoutMs }, 'has a new session timeout')
        // This write comes first, so that the watches show nothing older than those of the old session did.
        this.#inBackground(this.#renew(next))
        this.#onConnected(next)
      },
      giveUp: (next, why) => this.#giveUp(next, why),
      onRefused: (next, error) => this.#onRefused(next, error),
    })
    this.#inBackground(change)
  }

  /** Ends a life whose session still lives. The lease ends first. */
  #giveUp(life: Life, why: string): void {
    this.#onExpired(life, why)
    this.#inBackground(this.#delegationsEnd().then(() => life.client.close()))
  }

  /** Runs work that nobody waits for. It handles the errors that it expects; any other one is a bug. */
  #inBackground(work: Promise<void>): void {
    work.catch(this.#ports.onBug)
  }

  /** Uses the timeout that was granted, which may be shorter than the one that was asked for. */
  #renewEveryMs({ client }: Life): number {
    // Renew more often if a renewal counts only after a later one has been heard.
    return Math.max(50, Math.floor(client.session.timeoutMs / (this.#options.touchLagMs > 0 ? 6 : 3)))
  }

  /**
   * Lets strong reads go through the chain, because another head may already serve. The server leaves its
   * chains only when it has found its own cluster again: coordinators of another cluster do not know our
   * session either, and also say that it has expired.
   */
  #onExpired(life: Life, why: string): void {
    this.#server.dropLease()
    this.#endLife(life)
    if (life.previous !== null) this.#inBackground(life.previous.close())
    if (this.#closed || this.#server.storageError !== null) return
    this.#logger.warn(`${why}: looking for the coordinators of this cluster`)
    this.#inBackground(
      this.#findTree(() => {
        this.#server.loseSession()
        const incarnation = this.#options.nextIncarnation()
        this.#logger.warn({ incarnation }, 'rejoining as a new incarnation')
        this.#server.beginLife(incarnation)
        return incarnation
      }),
    )
  }

  #endLife(life: Life): void {
    life.renewals?.cancel()
    life.renewals = null
    if (this.#life === life) this.#life = null
  }

  get #path(): string {
    return serverPath(this.#server.id)
  }

  /** The znode of a life, which ends with it. Only the life that has one may write the registration. */
  #lifePath(incarnation: Incarnation): string {
    return lifePath(this.#server.id, incarnation)
  }

  #registration(life: Life): string {
    const registration: ServerRegistration = {
      ...this.#options.registration,
      clusterId: this.#options.clusterId,
      incarnation: life.incarnation,
      holds: this.#server.holds,
      ...(this.#server.seen !== undefined && { seen: this.#server.seen }),
      sessionTimeoutMs: life.client.session.timeoutMs,
      ...(this.#options.sessionTimeoutMs === null && { followedTimeoutMs: life.askedMs }),
      draining: false,
      ...(this.#server.isFull && { full: true }),
      movesSlots: true,
    }
    return JSON.stringify(registration)
  }

  async #register(life: Life): Promise<void> {
    for (let tries = 0; this.#isCurrent(life) && !life.registered; tries++) {
      const sentAt = this.#server.clock.nowMs()
      try {
        await life.client.multi([
          { type: 'check', path: PATHS.cluster, version: life.clusterVersion },
          { type: 'create', path: this.#lifePath(life.incarnation), data: null, ephemeral: true },
          { type: 'create', path: this.#path, data: this.#registration(life), ephemeral: true },
        ])
        life.registered = true
        this.#renewed(life, sentAt)
        this.#logger.info({ incarnation: life.incarnation }, 'registered')
      } catch (error) {
        if (isGone(error)) return // the next connection, or the next life, tries again
        if (codeOf(error) === 'NODE_EXISTS') await this.#makeRoom(life)
        // After a bad version, the tree has changed since we looked, and the watch on it tells whose it is
        // now.
        else if (codeOf(error) !== 'NO_NODE' && codeOf(error) !== 'BAD_VERSION') this.#onRefused(life, error)
        await this.#pause(Math.min(100 * (tries + 1), 1000))
      }
    }
  }

  /**
   * Frees a name that is taken. If an earlier life of this very directory has it, that life is over, because
   * this process holds the directory's lock. So there is no need to wait for its session to expire. The
   * server of another directory may well be alive.
   *
   * The znode of the earlier life is deleted with its registration, and every write to a registration checks
   * that znode. Otherwise:
   * 1. n1 sends a renewal to a member whose way to the leader is slow, and is killed.
   * 2. Its next life takes the name over another member, joins, and serves.
   * 3. The renewal arrives. The registration names the life that is over, and the manager drops n1, whose
   *    lease lives.
   */
  async #makeRoom(life: Life): Promise<void> {
    try {
      const { data, stat } = await life.client.getData(this.#path)
      if (!this.#isCurrent(life)) return // the name may belong to our next session by now
      const earlier = registrationFromJson(decoder.decode(data))
      if (
        stat.ephemeralOwner === life.client.session.sessionId &&
        earlier?.incarnation === life.incarnation
      ) {
        life.registered = true // the reply to our own create was lost
        return
      }
      if (earlier === null) {
        this.#logger.error(
          { znode: this.#path },
          `${this.#path} is no registration: delete it, so that this server can register`,
        )
        return
      }
      if (earlier.dataId !== this.#options.registration.dataId) {
        this.#logger.error(
          { id: this.#server.id, other: earlier },
          'another data directory serves under this id: give this server another --id, or stop that one',
        )
        return
      }
      await life.client.multi([
        { type: 'delete', path: this.#lifePath(earlier.incarnation) },
        { type: 'delete', path: this.#path, version: stat.version },
      ])
    } catch (error) {
      if (!this.#isCurrent(life)) return
      if (codeOf(error) === 'NO_NODE') await this.#forgetLifeWithoutName(life)
      else if (!isGone(error) && codeOf(error) !== 'BAD_VERSION') this.#onRefused(life, error)
    }
  }

  /** Deletes the znode of a life whose registration an operator has deleted. */
  async #forgetLifeWithoutName(life: Life): Promise<void> {
    try {
      await life.client.delete(this.#lifePath(life.incarnation))
    } catch (error) {
      if (!isGone(error) && codeOf(error) !== 'NO_NODE') this.#onRefused(life, error)
    }
  }

  /** Renews the lease by a committed write, because a ping would prove nothing (ARCHITECTURE §5). */
  async #renew(life: Life): Promise<void> {
    if (!life.registered || !this.#isCurrent(life)) return
    const sentAt = this.#server.clock.nowMs()
    try {
      const [, written] = await life.client.multi([
        { type: 'check', path: this.#lifePath(life.incarnation), version: -1 },
        { type: 'setData', path: this.#path, data: this.#registration(life) },
      ])
      // Coordinators that were restored from an old copy may have given it back to the previous session.
      if (written && 'stat' in written && written.stat.ephemeralOwner !== life.client.session.sessionId)
        return
      this.#renewed(life, sentAt)
      life.reports.repeatUnconfirmed()
    } catch (error) {
      if (isGone(error)) return
      if (codeOf(error) !== 'NO_NODE') return this.#onRefused(life, error)
      life.registered = false // an operator removed it
      await this.#register(life)
    }
  }

  #renewed(life: Life, sentAtMs: number): void {
    if (!this.#isCurrent(life) || this.#server.storageError !== null) return
    if (life.change === 'without lease') return
    this.#followTimeout(life)
    const { timeoutMs: grantedMs, lastZxid } = life.client.session
    const untilMs = life.lease.renewed({ sentAtMs, grantedMs, lastZxid })
    if (untilMs !== null) return this.#server.renewLease(untilMs)
    if (!life.complained)
      this.#logger.error(
        'this ensemble is Apache ZooKeeper, and this server was not told its tick: it takes no lease, so its strong reads travel the chain. Start it with --coordinator-tick <tickTime>',
      )
    life.complained = true
  }

  /**
   * Logs a refusal once, and goes on trying: no answer of the coordinators may end a server that holds data.
   * The manager may have closed the tree, the secret may be another cluster's, or somebody may have set a
   * quota. Without a lease, this server answers strong reads by barriers only.
   */
  #onRefused(life: Life, error: unknown): void {
    if (!(error instanceof CoordinatorError)) throw error
    if (life.refusal === error.code) return
    life.refusal = error.code
    this.#logger.error(
      error.code === 'NO_AUTH' ? SHUT_OUT : `the coordinators refuse this server: ${error.message}`,
    )
  }

  #isCurrent(life: Life): boolean {
    return this.#life === life && !this.#closed
  }

  #watch(life: Life): void {
    if (life.watched.has('/')) return
    life.watched.add('/')
    life.client.watchData(PATHS.cluster, (znode) => {
      if (this.#isCurrent(life)) this.#onCluster(life, znode)
    })
    this.#options.onSession?.(life.client)
    life.client.watchChildren(PATHS.servers, (servers) => {
      for (const id of servers ?? []) this.#inBackground(this.#lookAtServer(life, id))
      // Before the manager drops a server, the others must give a sign of life. This is ours.
      this.#inBackground(this.#renew(life))
    })
    life.client.watchChildren(PATHS.chains, (chains) => {
      for (const id of chains ?? []) this.#watchChain(life, asChainId(id))
    })
  }

  /** Notices a tree that was written anew. If the znode is gone, the rest of the tree is still ours. */
  #onCluster(life: Life, znode: Znode | null): void {
    if (znode === null) return this.#complain(PATHS.cluster, 'is gone')
    life.clusterVersion = znode.stat.version
    const options = clusterOptionsFromJson(decoder.decode(znode.data))
    const owner = options?.clusterId ?? null
    if (options !== null && owner === this.#options.clusterId) return this.#learnOptions(life, options)
    if (owner === null) return this.#complain(PATHS.cluster, 'holds no cluster options')
    this.#giveUp(life, 'the coordinators no longer serve this cluster')
  }

  /** Keeps the options of the cluster, which an operator may have changed. */
  #learnOptions(life: Life, options: ClusterOptions): void {
    const { memory } = this.#options
    if ((options.generation ?? 0) < (memory?.options?.generation ?? 0)) return
    try {
      memory?.learnOptions(options)
      this.#followTimeout(life)
    } catch (error) {
      this.#server.failStorage(error as Error)
    }
  }

  /**
   * Looks up an unknown server that speaks to this one. Usually the news of it is on its way. But
   * coordinators that were restored from an old copy do not tell a session about changes whose zxid it saw
   * before.
   */
  meet(server: ServerId): void {
    if (this.#life !== null) this.#inBackground(this.#lookAtServer(this.#life, server))
  }

  /** Reads a registration when it appears. Do not watch its data, because every renewal rewrites it. */
  async #lookAtServer(life: Life, id: string): Promise<void> {
    const path = serverPath(id)
    if (life.watched.has(path)) return
    life.watched.add(path)
    let registration: ServerRegistration | null | 'unread' = 'unread'
    while (registration === 'unread' && this.#isCurrent(life)) {
      try {
        registration = registrationFromJson(decoder.decode((await life.client.getData(path)).data))
      } catch (error) {
        // Try again: nobody would tell of this server once more, and its neighbour could never answer it.
        if (codeOf(error) !== 'CONNECTION_LOSS' && codeOf(error) !== 'SESSION_MOVED') break
      }
    }
    life.watched.delete(path)
    if (registration === 'unread' || !this.#isCurrent(life)) return
    // A registration under a wrong name would send everybody to the wrong place.
    if (registration?.server !== id) this.#complain(path, 'is no registration of that server')
    else this.#server.learnServer(registration)
  }

  #watchChain(life: Life, chain: ChainId): void {
    const path = chainPath(chain)
    if (life.watched.has(path)) return
    life.watched.add(path)
    life.client.watchData(path, (znode) => {
      if (znode === null || !this.#isCurrent(life)) return
      const json = decoder.decode(znode.data)
      const config = chainFromJson(chain, json)
      if (config === null) return this.#complain(path, 'holds no configuration of that chain')
      if ((ownerFromJson(json) ?? this.#options.clusterId) !== this.#options.clusterId)
        return this.#complain(path, 'holds a configuration of another cluster')
      this.#inBackground(
        this.#server
          .learnConfig(config, reasonFromJson(json))
          .catch((error: Error) => this.#server.failStorage(error)),
      )
    })
  }

  /** Logs a broken znode, which anybody may have written. The earlier content stays in force. */
  #complain(path: string, problem: string): void {
    this.#logger.error({ znode: path }, `${path} ${problem}: ignored; correct or delete it`)
  }

  /** Tells the manager where a replica stands. The newest report replaces the earlier ones. */
  report(chain: ChainId, report: ReplicaReport): void {
    if (report.incarnation === this.#life?.incarnation) this.#life.reports.send(chain, report)
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#ports.timers.after(ms, resolve)
    })
  }

  /** Closes the session, so that nobody waits for its end. The server must have stopped serving. */
  async stop(): Promise<void> {
    this.#closed = true
    await this.#ownTree.stop()
    const life = this.#life
    if (life === null) return
    this.#endLife(life)
    await this.#delegationsEnd()
    await Promise.all([life.client.close(), life.previous?.close()])
  }

  /** Ends the session after the disk has failed, which tells the manager. */
  async abandon(): Promise<void> {
    await this.stop()
  }
}
