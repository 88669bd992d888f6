/**
 * Short, deterministic runs of a server's lease and the manager's fence, with the real code of both and
 * servers without data. lease.test.ts runs them, and the mutants of workbench/sim/broken/lease-rules.ts must
 * fail them. A *statement* is a renewal that writes the length of the lease. Other renewals only read it
 * (docs/internals/leases.md).
 */
import assert from 'node:assert/strict'
import { findMember, parseChainConfigJson } from '../../../../protocol/chain-config.ts'
import { BASE_LEASE_MS } from '../../../../protocol/leases.ts'
import { CLOCK_DRIFT_FRACTION_MAX } from '../../../../protocol/timers.ts'
import { LINEARIZABLE_SYNC_PATHS } from '../../../../protocol/zookeeper/ops.ts'
import {
  incarnationPath,
  leaseFenceFromJson,
  leaseFencePath,
  leaseMsFromJson,
  leasePath,
} from '../../../../runtime/cluster-znodes.ts'
import type { Session } from '../ensemble.ts'
import { ControlWorld, type ManagerProcess, type PretendServer } from './control-world.ts'

/** A chain of three. `msUntil` and `pass` check the rules of n1's lease every millisecond. */
class Story {
  readonly world: ControlWorld
  readonly manager: ManagerProcess
  readonly n1: PretendServer
  readonly others: readonly PretendServer[]
  /** The first leader of the coordinators. It is the only coordinator that n1 knows. */
  readonly leader: string
  readonly #followers: readonly string[]
  readonly #operator: Session
  /** The time until which the caching clients of n1 may answer reads, even if n1 has died. */
  #cachedUntilMs = 0
  /** The state that the previous check saw. */
  #before = { version: 0, statedAtMs: Number.POSITIVE_INFINITY, isFenced: false, incarnation: 0 }

  private constructor(world: ControlWorld, leader: string, sessionTimeoutMs?: number) {
    this.world = world
    this.leader = leader
    this.#followers = world.members.filter((name) => name !== leader)
    const coordinators = this.#followers.length > 0 ? this.#followers : world.members
    this.manager = world.startManager('manager')
    this.n1 = world.startServer('n1', sessionTimeoutMs, [leader])
    this.others = ['n2', 'n3'].map((name) => world.startServer(name, sessionTimeoutMs, coordinators))
    this.#operator = world.session('operator', { at: coordinators, timeoutMs: 10_000 })
  }

  static async begin(): Promise<Story> {
    const story = new Story(new ControlWorld(), 'coordinator-1')
    await story.world.runForSeconds(5)
    return story
  }

  /** Begins with three coordinators. The sessions outlast an election, and no manager lifts a fence. */
  static async beginWithEnsemble(): Promise<Story> {
    const world = new ControlWorld(1, { size: 3 })
    const story = new Story(world, await world.elected(), 20_000)
    await world.runForSeconds(3)
    story.manager.process.crash()
    assert.ok(story.n1.hasLease)
    return story
  }

  /** Lets the followers elect another leader. The old one does not notice, because its clock is slow. */
  async deposeLeader(): Promise<void> {
    const { world, leader } = this
    world.processOf(leader).setClockRate(0.1)
    for (const follower of this.#followers) {
      world.network.cut(leader, follower)
      world.network.cut(follower, leader)
    }
    await this.msUntil(() => world.leader() !== leader)
    await this.pass(100, () => world.at(leader).member?.leads === true)
  }

  reconnectLeader(): void {
    this.world.processOf(this.leader).setClockRate(1)
    this.world.network.healAll()
  }

  /** Makes the leader answer a `sync` as Apache ZooKeeper does: alone, and with the path of the request. */
  weakenSync(): void {
    const { member } = this.world.at(this.leader)
    assert.ok(member?.raft.role.type === 'leader')
    for (const progress of member.raft.role.progress.values()) progress.round = Number.MAX_SAFE_INTEGER
    const reply = member.listener.reply.bind(member.listener)
    const echo = { type: 'sync', path: LINEARIZABLE_SYNC_PATHS.request } as const
    member.listener.reply = (connection, xid, zxid, err, response) =>
      reply(connection, xid, zxid, err, response?.type === 'sync' ? echo : response)
  }

  /** Lets time pass until n1 gets its next lease. */
  async nextRenewal(): Promise<void> {
    const { renewalCount } = this.n1
    await this.world.waitUntil('a renewal', () => this.n1.renewalCount > renewalCount)
  }

  get #tree() {
    return this.world.trees.sort((a, b) => b.zxid - a.zxid)[0]
  }

  get statementCount(): number {
    return this.#tree?.nodes.get(leasePath('n1'))?.dataVersion ?? 0
  }

  get #incarnationPath(): string {
    return incarnationPath(this.n1.id, this.n1.incarnation)
  }

  deleteIncarnation(): Promise<void> {
    return this.#operator.ask((client) => client.delete(this.#incarnationPath))
  }

  overwriteLength(ms: number): Promise<unknown> {
    return this.#operator.ask((client) => client.setData(leasePath('n1'), JSON.stringify({ ms })))
  }

  get statedMs(): number {
    return leaseMsFromJson(this.world.text(leasePath('n1')) ?? '')
  }

  readonly isFenced = (): boolean => leaseFenceFromJson(this.world.text(leaseFencePath('n1')) ?? '').isRaised
  readonly isDropped = (): boolean => this.#memberIncarnation === 0

  /** The incarnation of n1 that the configuration names, or 0. */
  get #memberIncarnation(): number {
    const config = parseChainConfigJson(this.world.text('/catenary/chains/c0') ?? '')
    return (config && findMember(config, this.n1.id)?.incarnation) ?? 0
  }

  async setFence(isRaised: boolean): Promise<void> {
    await this.#operator.ask((client) => client.setData(leaseFencePath('n1'), JSON.stringify({ isRaised })))
    this.#before.isFenced = false // a renewal may have committed just before
  }

  setConfiguration(text: string): Promise<unknown> {
    return this.#operator.ask((client) => client.setData('/catenary/chains/c0', text))
  }

  drain(): Promise<unknown> {
    return this.#operator.ask((client) => client.create('/catenary/drain/n1', 'force'))
  }

  /** Kills n1, and starts it again with readers that do not cache. */
  restart(): void {
    this.n1.process.crash()
    this.n1.readers = 'plain'
    this.n1.start()
  }

  /** Lets time pass until `isDone`, and returns how many milliseconds have passed. */
  async msUntil(isDone: () => boolean): Promise<number> {
    for (let ms = 0; ms < 10_000; ms++) {
      this.#check()
      if (isDone()) return ms
      await this.world.runForSeconds(0.001)
    }
    throw new Error(`it did not happen within ten seconds: ${isDone}`)
  }

  /** Lets time pass, during which `holds` must be true. */
  async pass(ms: number, holds = () => true): Promise<void> {
    let passedMs = 0
    await this.msUntil(() => {
      assert.ok(holds(), `it is no longer true after ${passedMs} ms: ${holds}`)
      return ++passedMs > ms
    })
  }

  #check(): void {
    const { n1, world, statedMs } = this
    const [before, nowMs] = [this.#before, n1.process.nowMs()]
    const version = this.statementCount
    const [isFenced, incarnation] = [this.isFenced(), this.#memberIncarnation]
    const isStated = version !== before.version
    // A renewal by reading counts as a new statement, as long as a write would pass its checks.
    const mayRenew = !before.isFenced && this.#tree?.nodes.has(this.#incarnationPath)
    const statedAtMs = isStated || mayRenew ? nowMs : before.statedAtMs
    this.#before = { version, statedAtMs, isFenced, incarnation }
    if (n1.readers === 'caching') this.#cachedUntilMs = Math.max(this.#cachedUntilMs, n1.leaseUntilMs)

    assert.deepEqual(world.bugs, [])
    assert.ok(!(isStated && statedMs > 0 && before.isFenced && isFenced), 'a renewal passes the fence')
    const endMs = statedAtMs + statedMs * (1 - CLOCK_DRIFT_FRACTION_MAX)
    assert.ok(!n1.hasLease || n1.leaseUntilMs <= endMs, 'the lease lasts longer than was stated')
    assert.ok(this.#cachedUntilMs <= statedAtMs + statedMs, 'clients cache for longer than was stated')
    assert.ok(!(n1.hasLease && n1.isMember && incarnation === 0), 'a dropped member answers reads')
    if (before.incarnation === 0 || incarnation === before.incarnation) return
    assert.ok(before.isFenced, 'a member is dropped without its fence')
    assert.ok(this.#cachedUntilMs <= nowMs, 'a member is dropped while its clients cache')
  }
}

export const LEASE_STORIES = {
  async 'an idle cluster writes nothing, and the next reader brings the lease back'() {
    const story = await Story.begin()
    const { world, n1, others } = story
    await story.pass(500, () => n1.hasLease && story.statedMs === BASE_LEASE_MS)
    for (const server of [n1, ...others]) server.readers = 'none'
    await story.pass(2_500)
    const zxid = world.trees[0]?.zxid
    await world.runForSeconds(10)
    assert.equal(n1.hasLease, false)
    assert.equal(story.statedMs, 0)
    assert.equal(world.trees[0]?.zxid, zxid)
    n1.readers = 'plain'
    assert.ok((await story.msUntil(() => n1.hasLease)) < 150)
  },

  async 'a lease is longer where the coordinators are far, so that it does not expire'() {
    const story = await Story.begin()
    story.world.network.delay('coordinator-1', 'n1', 150_000)
    await story.pass(3_000)
    const farLeaseMs = 550 // what the server chooses for a round trip of 150 ms
    await story.pass(1_500, () => story.n1.hasLease && story.statedMs === farLeaseMs)
    // A small change of the round trip is not worth a write.
    const { statementCount } = story
    for (const delayUs of [165_000, 140_000]) {
      story.world.network.delay('coordinator-1', 'n1', delayUs)
      await story.pass(1_500, () => story.n1.hasLease && story.statementCount === statementCount)
    }
    story.world.network.delay('coordinator-1', 'n1', 0)
    await story.msUntil(() => story.statedMs === BASE_LEASE_MS)
  },

  async 'steady readers cause no Raft write, with or without caches'() {
    const story = await Story.beginWithEnsemble()
    const { world, leader, n1, others } = story
    const servers = [n1, ...others]
    const lastIndex = () => world.at(leader).member?.raft.log.last ?? Number.NaN
    story.manager.start()
    for (const readers of ['plain', 'caching'] as const) {
      for (const server of servers) server.readers = readers
      // In the first round, the old manager's session must expire.
      await world.runForSeconds(readers === 'plain' ? 12 : 1)
      const before = lastIndex()
      await story.pass(2_000, () => servers.every(({ hasLease }) => hasLease))
      assert.equal(lastIndex() - before, 0)
    }
  },

  async 'a deposed leader renews no lease'() {
    const story = await Story.beginWithEnsemble()
    await story.deposeLeader()
    await story.setFence(true)
    await story.pass(500, () => !story.n1.hasLease)
  },

  async 'a weak sync, like that of Apache ZooKeeper, makes the server renew only by writing'() {
    const story = await Story.beginWithEnsemble()
    const { n1 } = story
    await story.nextRenewal()
    story.weakenSync()
    const renewalsByReading = n1.renewalCount - story.statementCount
    await story.pass(1_000, () => n1.hasLease)
    await story.nextRenewal()
    await story.deposeLeader()
    await story.setFence(true)
    await story.pass(500, () => !n1.hasLease)
    assert.equal(n1.renewalCount - story.statementCount, renewalsByReading)
  },

  async 'a read that has waited at a deposed leader finds a changed fence, incarnation or length'() {
    for (const change of [
      (story: Story) => story.setFence(true),
      (story: Story) => story.deleteIncarnation(),
      (story: Story) => story.overwriteLength(1),
    ]) {
      const story = await Story.beginWithEnsemble()
      const { n1 } = story
      await story.deposeLeader()
      await change(story)
      const { renewalCount } = n1
      const { statementCount } = story
      story.reconnectLeader()
      // The read must fail, so the next renewal can only be a write.
      await story.pass(2_000, () => n1.renewalCount === renewalCount || story.statementCount > statementCount)
    }
  },

  async 'the wait at a deposed leader counts against the lease that a read renews'() {
    const story = await Story.beginWithEnsemble()
    await story.deposeLeader()
    story.reconnectLeader()
    await story.nextRenewal()
    assert.ok(!story.n1.hasLease, 'the lease counts from after the sync')
    await story.msUntil(() => story.n1.hasLease)
  },

  async 'a renewal ends with its connection to a deposed leader'() {
    const story = await Story.beginWithEnsemble()
    await story.deposeLeader()
    story.world.network.break('n1', story.leader)
    story.reconnectLeader()
    await story.nextRenewal()
    assert.ok(story.n1.hasLease, 'the renewal from before the election was completed on the next connection')
  },

  async 'a statement that is in doubt at a deposed leader is followed by a write'() {
    const story = await Story.beginWithEnsemble()
    const { world, n1, statementCount } = story
    await story.nextRenewal()
    n1.process.run(() => n1.membership?.noteReader(/* isCaching */ true))
    await story.deposeLeader()
    await story.pass(2_000) // after this time, the server wants the old length again
    world.network.break('n1', story.leader)
    story.reconnectLeader()
    await story.nextRenewal()
    assert.equal(story.statedMs, BASE_LEASE_MS)
    assert.equal(story.statementCount, statementCount + 1, 'the length was not written again')
  },

  async 'a statement whose reply is lost with a deposed leader is written again'() {
    const story = await Story.beginWithEnsemble()
    const { world, n1, statementCount } = story
    await story.nextRenewal()
    world.network.cut(story.leader, 'n1')
    n1.readers = 'caching'
    await story.msUntil(() => story.statementCount > statementCount)
    await story.deposeLeader()
    world.network.break('n1', story.leader)
    story.reconnectLeader()
    await story.nextRenewal()
    assert.equal(story.statementCount, statementCount + 2, 'the length was not written again')
  },

  async 'a server that stops during a read gets no lease from it'() {
    const story = await Story.beginWithEnsemble()
    const { world, n1 } = story
    await story.nextRenewal()
    world.network.delay(story.leader, 'n1', 60_000)
    await story.pass(150)
    n1.process.run(() => n1.membership?.stop())
    await story.pass(5)
    await story.pass(300, () => !n1.hasLease)
    assert.equal(story.statedMs, 0)
  },

  async 'a fence stops the renewals, and a new manager lifts it if no member is to be dropped'() {
    const story = await Story.begin()
    const { world, manager, n1 } = story
    manager.process.crash()
    // A renewal is on its way when the fence is raised. It is a write, because it states a longer lease.
    await story.nextRenewal()
    world.network.delay('n1', 'coordinator-1', 150_000)
    n1.process.run(() => n1.membership?.noteReader(/* isCaching */ true))
    await story.pass(50)
    await story.setFence(true)
    await story.pass(2_000)
    assert.equal(n1.hasLease, false)
    assert.equal(story.statedMs, 0)
    manager.start()
    await story.msUntil(() => n1.hasLease)
  },

  async 'each restart waits for the length that was last stated'() {
    const story = await Story.begin()
    const { n1, world, isFenced, isDropped } = story
    for (const readers of ['plain', 'caching'] as const) {
      n1.readers = readers
      await story.pass(500)
      const waitMs = readers === 'plain' ? BASE_LEASE_MS : BASE_LEASE_MS + n1.delegationMs
      story.restart()
      await story.msUntil(isFenced)
      const ms = await story.msUntil(isDropped)
      assert.ok(Math.abs(ms - waitMs) < 50, `the drop came after ${ms} ms, not ${waitMs}`)
      await story.msUntil(() => !isFenced() && /^n\d n\d n1$/.test(world.chain()))
    }
  },

  async 'a new incarnation covers the lease of the earlier one'() {
    const story = await Story.begin()
    story.manager.process.crash()
    story.n1.readers = 'caching'
    await story.pass(500)
    story.restart()
    await story.pass(2_000)
    assert.equal(story.n1.hasLease, true)
    assert.equal(story.statedMs, BASE_LEASE_MS)
  },

  async 'a late renewal of an earlier incarnation does not shorten the lease of the next one'() {
    const story = await Story.begin()
    const { world, manager, n1 } = story
    manager.process.crash()
    // The story repeats, because a crash loses the messages in flight half of the time.
    for (let round = 0; round < 4; round++) {
      n1.readers = 'none'
      await story.pass(3_500)
      n1.readers = 'plain' // the first renewal after an idle time is a write
      world.network.delay('n1', 'coordinator-1', 800_000)
      await story.pass(200)
      world.network.delay('n1', 'coordinator-1', 0)
      story.restart()
      n1.readers = 'caching'
      await story.pass(1_000)
      assert.ok(n1.hasLease)
    }
  },

  async 'a drop fails if its fence was lifted meanwhile'() {
    const story = await Story.begin()
    story.restart()
    await story.msUntil(story.isFenced)
    await story.pass(100)
    story.world.network.delay('coordinator-1', 'manager', 300_000)
    await story.setFence(false)
    await story.msUntil(story.isDropped)
  },

  async 'a manager that loses its connection while it waits for a lease does not busy-loop'() {
    const story = await Story.begin()
    const { world } = story
    story.restart()
    await story.msUntil(story.isFenced)
    await story.pass(100)
    world.processOf('coordinator-1').crash()
    const before = world.scheduler.count
    await world.runForSeconds(0.3)
    assert.ok(world.scheduler.count - before < 1_000, `${world.scheduler.count - before} events`)
  },

  async 'a member that stops returns its lease, and is dropped without a wait'() {
    const story = await Story.begin()
    story.n1.process.run(() => story.n1.membership?.stop())
    assert.ok((await story.msUntil(story.isDropped)) < BASE_LEASE_MS / 2)
  },

  async 'a member that leaves returns its lease when its delegations have ended'() {
    const story = await Story.begin()
    const { n1, isDropped } = story
    n1.readers = 'caching'
    n1.delegations.mayExist = true
    await story.world.runForSeconds(0.5)
    n1.readers = 'plain'
    await story.drain()
    await story.pass(500, () => !isDropped())
    assert.equal(n1.hasLease, false)
    n1.delegations.mayExist = false
    assert.ok((await story.msUntil(isDropped)) < BASE_LEASE_MS / 2)
  },

  async 'a stuck member gets time to leave, is dropped, and learns that before it renews'() {
    const story = await Story.begin()
    const { n1, isDropped, isFenced } = story
    n1.isStuck = true
    await story.drain()
    await story.pass(1_500, () => !isDropped())
    await story.msUntil(() => isDropped() && !isFenced())
    await story.pass(500)
    assert.equal(n1.isMember, true)
    assert.equal(n1.hasLease, false)
    assert.equal(n1.lostSessions, 0)
    n1.process.run(() => n1.takeConfigurations())
    await story.msUntil(() => n1.hasLease)
  },

  async 'an unreadable configuration may hide a drop, so its members get no new lease'() {
    const story = await Story.begin()
    const { world, manager, n1 } = story
    const text = world.text('/catenary/chains/c0') ?? ''
    manager.process.crash()
    await story.setFence(true)
    await story.pass(300)
    await story.setConfiguration('garbage')
    await story.pass(10)
    await story.setFence(false)
    await story.pass(1_000, () => !n1.hasLease)
    await story.setConfiguration(text)
    await story.msUntil(() => n1.hasLease)
  },

  async 'a member is not dropped if the others have died with it'() {
    const story = await Story.begin()
    for (const { process } of story.others) process.crash()
    story.restart()
    await story.pass(1_500, () => !story.isDropped())
    story.others[0]?.start()
    await story.msUntil(() => story.world.chain() === 'n1 n2')
  },

  async 'a new leader of the coordinators gives a session its full time, and then ends it'() {
    const world = new ControlWorld(1, { size: 3 })
    const session = world.session('client', { timeoutMs: 2_000 })
    await world.elected()
    await session.ask((client) => client.create('/here', null, { ephemeral: true }))
    const isThere = () => world.trees.some(({ nodes }) => nodes.has('/here'))
    session.process.crash()
    await world.runForSeconds(1)
    world.processOf(await world.elected()).crash()
    await world.runForSeconds(1.9)
    assert.ok(isThere(), 'the session has ended early')
    await world.runForSeconds(5)
    assert.ok(!isThere(), 'the session does not end')
  },
} as const
