import { expect } from 'vitest'
import { recoverChainConfigs } from '../../../coordinator/manager/restore/recovery.ts'
import type { ChainConfigProposal } from '../../../coordinator/manager/view.ts'
import { hasNeverOwnedSlots, lastMembersOf, servingMembers } from '../../../protocol/chain-config.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { BASE_LEASE_MS } from '../../../protocol/leases.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { checkSites, drawPlacement, drawSites } from './site-checks.ts'
import { type Chain, type Server, World } from './world.ts'

const STEPS = 500
/** Each run disables about a third of these. */
const FAULTS = [
  'crash',
  'expire',
  'wipe',
  'drain',
  'draining',
  'fail',
  'suspect',
  'health',
  'slow',
  'failover',
  'power-cut',
  'reset',
  'scale',
  'move-head',
  'balance',
  'add-chain',
]

/**
 * Checks a configuration that a chain manager writes. The check uses the true state of the simulated servers,
 * and not the manager's view, which may be stale.
 */
function checkWrite(world: World, chain: Chain, proposal: ChainConfigProposal): void {
  const { config: after, step } = proposal
  const before = chain.config
  const where = `${after.chain}@${after.epoch} ${step}: ${proposal.reason} at ${world.nowMs}`
  const serving = servingMembers(after)
  expect(serving.length, `ServingNeverEmpty: ${where}`).toBeGreaterThan(0)
  if (step === 'demote')
    expect(serving.filter((m) => !m.leaving).length, `TwoServeOn: ${where}`).toBeGreaterThanOrEqual(2)
  const newcomers = after.members.filter((m) => !m.serving).length + (after.joining ? 1 : 0)
  expect(newcomers, `one newcomer at a time: ${where}`).toBeLessThanOrEqual(1)
  const ids = [...after.members.map((m) => m.server), ...(after.joining ? [after.joining.server] : [])]
  expect(new Set(ids).size, `everybody once: ${where}`).toBe(ids.length)
  if (!before) {
    expect(after.epoch).toBe(1)
    return
  }
  // A chain that gives up on its last members skips the epochs that those may know.
  if (step === 'reset' || after.wentOnAlone?.epoch === after.epoch) {
    expect(after.epoch).toBeGreaterThan(before.epoch)
  } else {
    expect(after.epoch, `epochs grow by one: ${where}`).toBe(before.epoch + 1)
  }

  const incarnation = (m: { server: string; incarnation: number }) => `${m.server}/${m.incarnation}`
  const incarnations = after.members.map(incarnation)
  const kept = before.members.map(incarnation).filter((one) => incarnations.includes(one))
  expect(
    incarnations.filter((one) => kept.includes(one)),
    `order: ${where}`,
  ).toEqual(step === 'rotate' && before.yielding ? [...kept.slice(1), kept[0]] : kept)

  for (const member of serving) {
    const was = before.members.find((m) => incarnation(m) === incarnation(member))
    if (was?.serving || step === 'reset') continue
    const handedOff = chain.handoffs.has(`${incarnation(member)}/${before.epoch}`)
    const disk = world.server(member.server)?.disk.get(after.chain)
    const returns =
      step === 'return' &&
      lastMembersOf(before).includes(member.server) &&
      (disk !== undefined || hasNeverOwnedSlots(before))
    // The manager's view may be stale: the server may have died since, or even lost its disk.
    const server = world.server(member.server)
    if (step === 'return' && !(server?.up && server.registered === member.incarnation)) continue
    expect(handedOff || returns, `HandoffBeforeServing: ${where}`).toBe(true)
    if (returns)
      expect(disk?.last ?? 0, `the returning member holds all that was committed: ${where}`).toBe(
        chain.committed,
      )
  }

  for (const member of before.members) {
    if (kept.includes(incarnation(member))) continue
    const fence = world.fences.get(member.server)
    const fencedMs = fence?.isRaised ? world.nowMs - fence.sinceMs : 0
    expect(fencedMs, `${member.server} may have a lease, and was dropped: ${where}`).toBeGreaterThanOrEqual(
      BASE_LEASE_MS,
    )
  }
}

/** Checks that every serving member has every committed write, unless its disk was wiped. */
function checkData(world: World, wiped: ReadonlySet<string>): void {
  for (const [id, chain] of world.chains) {
    for (const member of chain.config ? servingMembers(chain.config) : []) {
      if (wiped.has(`${id}/${member.server}/${member.incarnation}`)) continue
      const last = world.server(member.server)?.disk.get(id)?.last ?? 0
      if (last !== chain.committed) {
        throw new Error(
          `${id}: ${member.server} holds ${last} of ${chain.committed} writes; seed ${world.options.seed}`,
        )
      }
    }
  }
}

/**
 * Checks the recovery after all coordinators are lost, when only some servers are reachable. Every server
 * that the recovery allows to serve must have every committed write. Chains that an operator has reset are
 * skipped.
 * @returns the number of chains that were checked.
 */
function checkRecovery(world: World, wiped: ReadonlySet<string>, step: number): number {
  // Do not draw from the world's rng, because that would change the rest of the run.
  const hash = Math.imul(world.options.seed * STEPS + step, 0x9e3779b1) >>> 8
  // Each server gets two bits of the hash, so about three of four are reachable.
  const reports = world.servers
    .filter((_, i) => ((hash >>> (2 * i)) & 3) > 0)
    .map(({ id, memory, disk }) => ({
      server: id,
      configurations: [...memory.values()],
      held: new Map([...disk].map(([chain, { epoch }]) => [chain, epoch])),
    }))
  let checkedCount = 0
  for (const [id, chain] of world.chains) {
    const { configurations, doubts } = recoverChainConfigs([id], reports)
    const [config] = configurations
    if (chain.resetEpoch > 0 || config === undefined || doubts.length > 0) continue
    checkedCount += 1
    for (const { server, incarnation } of servingMembers(config)) {
      if (wiped.has(`${id}/${server}/${incarnation}`)) continue
      const last = world.server(server)?.disk.get(id)?.last ?? 0
      const where = `${id}@${config.epoch}, while the coordinators have ${chain.config?.epoch}`
      expect(last, `${server} would serve ${where}`).toBe(chain.committed)
    }
  }
  return checkedCount
}

function wipe(world: World, server: Server, wiped: Set<string>): void {
  if (server.up) return
  world.wipe(server)
  for (const [id, { config }] of world.chains) {
    const member = config?.members.find((m) => m.server === server.id)
    if (member) wiped.add(`${id}/${server.id}/${member.incarnation}`)
    wiped.add(`${id}/${server.id}/${server.incarnation}`)
  }
}

function randomEvent(world: World, wiped: Set<string>, isEnabled: (fault: string) => boolean): void {
  world.nowMs += world.draw(120)
  const server = world.pick(world.servers)
  const chainId = world.pick([...world.chains.keys()]) ?? ('c0' as ChainId)
  if (!server) return
  const replica = server.replicas.get(chainId)
  const roll = world.draw(1000)
  if (roll < 420) world.manage(world.draw(world.managers.length))
  else if (roll < 600) world.adopt(server, chainId)
  else if (roll < 780) world.act(server, chainId)
  else if (roll < 880) world.commit(chainId)
  else if (roll < 910) world.register(server)
  else if (roll < 920) world.nowMs += world.draw(8_000)
  else if (roll < 930 && isEnabled('crash')) world.crash(server)
  else if (roll < 945 && isEnabled('expire') && (!server.up || world.draw(3) === 0)) world.expire(server)
  else if (roll < 948 && isEnabled('wipe')) wipe(world, server, wiped)
  else if (roll < 956 && isEnabled('drain')) {
    if (world.drains.has(server.id)) world.drains.delete(server.id)
    else world.drains.set(server.id, world.draw(2) === 0 ? 'at-once' : 'once-replaced')
  } else if (roll < 960 && isEnabled('draining')) server.draining = !server.draining
  else if (roll < 962 && isEnabled('scale')) world.wanted = 1 + world.draw(4)
  else if (roll < 963 && isEnabled('balance')) world.balance = true
  else if (roll === 991 && isEnabled('add-chain')) world.chainCount = Math.min(5, world.chainCount + 1)
  else if (roll < 965 && isEnabled('move-head')) world.heads.set(chainId, server.id)
  else if (roll < 972 && isEnabled('fail')) {
    // Prefer a member that is still joining. Such members are rare, so a random choice would seldom hit one.
    const newcomer = world.chains.get(chainId)?.config?.members.find((m) => !m.serving)
    const failing = newcomer && roll > 960 ? world.server(newcomer.server)?.replicas.get(chainId) : replica
    if (failing) failing.failed = true
  } else if (roll < 982 && isEnabled('health')) world.reportHealth(server)
  else if (roll < 985 && isEnabled('suspect')) {
    const suspect = world.pick(world.servers)
    if (suspect) world.report(server, chainId, 'member', suspect.id)
  } else if (roll < 990 && isEnabled('failover')) world.failover(world.draw(2))
  else if (roll < 991 && isEnabled('power-cut')) for (const one of world.servers) world.crash(one)
  else if (roll < 993 && isEnabled('reset')) {
    const chain = world.chains.get(chainId)
    if (chain) chain.reset = { server: server.id, incarnation: null }
  }
}

/** Resets each chain whose last copy was wiped, as an operator would have to do. */
function resetWhereLost(world: World): void {
  for (const [id, chain] of world.chains) {
    const { config } = chain
    if (!config) continue
    const isLost = servingMembers(config).every(({ server, incarnation }) => {
      const one = world.server(server)
      return one?.registered !== incarnation && !((one?.disk.get(id)?.epoch ?? 0) >= 1)
    })
    // A reset is refused beside a living newcomer, unless that newcomer is chosen.
    const newcomer = config.members.find((m) => world.server(m.server)?.registered === m.incarnation)
    const candidate =
      (newcomer && world.server(newcomer.server)) ??
      world.servers.find((s) => (s.disk.get(id)?.epoch ?? 0) >= 1) ??
      world.servers[0]
    if (isLost && candidate) chain.reset = { server: candidate.id, incarnation: null }
  }
}

function runSeed(seed: number, totals: Record<string, number>): void {
  const rng = new Rng(seed)
  const world = new World({
    seed,
    serverCount: 2 + rng.below(5),
    chainCount: 1 + rng.below(3),
    replicationFactor: 1 + rng.below(3),
  })
  const disabledFaults = new Set(FAULTS.filter(() => rng.below(3) === 0))
  const siteRng = rng.fork('sites')
  const hasSites = siteRng.chance(0.5)
  if (hasSites) drawSites(world, siteRng)

  const wiped = new Set<string>()
  world.onWrite = (chain, proposal) => {
    checkWrite(world, chain, proposal)
    // After a reset, the chosen server's data is authoritative, so earlier wipes no longer matter.
    if (proposal.step === 'reset')
      for (const key of wiped) if (key.startsWith(`${proposal.chain}/`)) wiped.delete(key)
  }
  for (const server of world.servers) world.register(server)
  for (let step = 0; step < STEPS; step++) {
    const slow = step === 50 && !disabledFaults.has('slow') && world.pick(world.servers)
    if (slow) world.reportHealth(slow, true)
    randomEvent(world, wiped, (fault) => !disabledFaults.has(fault))
    if (hasSites && siteRng.chance(0.005)) drawPlacement(world, siteRng)
    checkData(world, wiped)
    if (step % 20 === 0) totals['recovered'] = (totals['recovered'] ?? 0) + checkRecovery(world, wiped, step)
  }

  world.heal()
  for (let round = 0; round < 400; round++) {
    if (round % 60 === 59) resetWhereLost(world)
    world.healthyRound()
    checkData(world, wiped)
  }
  const wanted = Math.min(world.wanted, world.servers.length)
  expect(world.chains.size).toBe(world.chainCount)
  for (const [id, { config }] of world.chains) {
    const serving = config ? servingMembers(config).filter(({ leaving }) => !leaving).length : 0
    expect(serving, `${id} has its members again: ${JSON.stringify(config)}`).toBe(wanted)
  }
  if (hasSites) checkSites(world)
  for (const [what, count] of Object.entries(world.counts)) totals[what] = (totals[what] ?? 0) + count
}

/** Runs the planner in a hostile world, once for each of the seeds from 1 to `seedCount`. */
export function checkRandomRuns(seedCount: number): void {
  const totals: Record<string, number> = {}
  for (let seed = 1; seed <= seedCount; seed++) {
    try {
      runSeed(seed, totals)
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}`, { cause: error })
    }
  }
  // The random runs prove little unless they made the manager take each of these difficult steps.
  const requiredEvents = [
    'create',
    'join',
    'append',
    'serve',
    'drop-gone',
    'drop-left',
    'yield',
    'leave',
    'demote',
    'return',
    'stay',
    'reset',
    'cancel-join',
    'lost compare-and-set',
    'commits',
    'recovered',
    'moves ended',
  ]
  for (const event of requiredEvents) {
    expect(totals[event] ?? 0, `${event} of ${JSON.stringify(totals)}`).toBeGreaterThan(5)
  }
}
