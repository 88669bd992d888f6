/**
 * Random walks over bare Hermes cores, with lost, late and repeated messages, changes of members and power
 * cuts. A walk is a sequence of random actions. `group.wire` holds the messages in flight, and
 * `group.tell(name)` gives a server the newest configuration.
 */
import { expect, test } from 'vitest'
import { findMember, type Member } from '../../../../protocol/chain-config.ts'
import { asServerId, type RequestId } from '../../../../protocol/ids.ts'
import type { KvInput } from '../../../../workbench/sim/checker/operations.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { HermesGroup } from './hermes-group.ts'

const WALKS = Number(process.env['WALKS'] ?? 100)
const STEPS = 600
const REQUESTS_MAX = 16
/** Limits that allow only one INV (invalidation) in flight, and only one in a batch. */
const SMALL_WINDOW = { inFlightBytesMax: 1, appendBytesMax: 1 }

/** Formats a member for `group.configure`. A star marks one that does not serve yet. */
const formatMember = ({ server, serving }: Member) => (serving ? server : `${server}*`)

/** Draws the request with this serial number. Values are far apart, so increments rarely repeat one. */
function drawInput(rng: Rng, serial: number): KvInput {
  const [key, value] = [rng.pick(['a', 'a', 'a', 'b']), String(1000 * serial)]
  return rng.pick<KvInput>([
    { f: 'get', key },
    { f: 'get', key },
    { f: 'get', key },
    { f: 'put', key, value },
    { f: 'put', key, value },
    { f: 'increment', key, by: serial },
    { f: 'increment', key, by: serial },
    { f: 'cas', key, expect: { value: rng.chance(0.5) ? null : String(1000 * (serial - 1)) }, value },
    { f: 'delete', key },
  ])
}

/**
 * Does what the manager would do next for a server: lets it join, lets it serve, or drops it. No server
 * learns of the new configuration until a later `group.tell`.
 */
function manage(group: HermesGroup, name: string, { mayDrop }: { mayDrop: boolean }): void {
  const { members, epoch } = group.config
  const member = findMember(group.config, asServerId(name))
  const others = members.filter((other) => other !== member)
  const { lastReport } = group.core(name)
  const configure = (list: readonly string[]) => group.configure(list.join(' '), /* told */ [])
  if (member === null) {
    if (members.some(({ serving }) => !serving)) return // only one server joins at a time
    group.tell(name) // a joiner reports that it knows the configuration
    configure([...members.map(formatMember), `${name}*`])
  } else if (!member.serving && lastReport?.state === 'serving' && lastReport.epoch === epoch)
    configure(members.map((one) => (one === member ? name : formatMember(one))))
  else if (mayDrop && others.some(({ serving }) => serving)) configure(others.map(formatMember))
}

interface Action {
  /** How often the action is drawn, relative to the others. */
  readonly weight: number
  /** Performs the action at this server, which is drawn at random. */
  readonly run: (name: string) => void
}

function runRandomActions(rng: Rng, names: readonly string[], actions: readonly Action[]): void {
  // Each walk scales each weight by a factor between 1/3 and 3, so that walks differ in their mix.
  const scaled = actions.map(({ weight, run }) => ({ weight: weight * 3 ** (2 * rng.fraction() - 1), run }))
  const totalWeight = scaled.reduce((sum, { weight }) => sum + weight, 0)
  for (let step = 0; step < STEPS; step++) {
    let remaining = rng.fraction() * totalWeight
    for (const { weight, run } of scaled) {
      remaining -= weight
      if (remaining >= 0) continue
      run(rng.pick(names))
      break
    }
  }
}

function expectNoUnfinishedWork(group: HermesGroup, name: string, seed: number): void {
  const core = group.core(name)
  const label = `seed ${seed}, ${name}`
  expect(core.keys.size, label).toBe(0)
  expect(core.rounds.size, label).toBe(0)
  expect(core, label).toMatchObject({ updateBytes: 0, waitingReads: 0, inFlightBytes: 0 })
  expect(core.phase, label).not.toBe('copying')
}

function walk(seed: number): void {
  const rng = new Rng(seed)
  const names = ['n1', 'n2', 'n3', 'n4'].slice(0, rng.pick([2, 3, 3, 4]))
  const group = new HermesGroup(names, { snapshotPageBytes: 1, ...(rng.chance(0.3) && SMALL_WINDOW) })
  /** The chance of delivery on each link. The links differ, so that members fall behind. */
  const deliveryChances = new Map(names.flatMap((a) => names.map((b) => [a + b, 0.05 + rng.fraction() ** 2])))
  const keepsOrder = rng.chance(0.5)
  const lossShare = rng.pick([0, 0.03, 0.2])
  let awaitedRequests: RequestId[] = []
  let requestCount = 0

  const deliver = () => {
    if (group.wire.length === 0) return
    const drawn = rng.pick(group.wire)
    const parcel =
      group.wire.find(({ from, to }) => keepsOrder && from === drawn.from && to === drawn.to) ?? drawn
    if (!rng.chance(deliveryChances.get(parcel.from + parcel.to) ?? 1)) return
    // On unordered links, 3 % of the messages stay on the wire to be repeated.
    if (keepsOrder || rng.chance(0.97)) group.wire.splice(group.wire.indexOf(parcel), 1)
    if (!rng.chance(lossShare)) group.deliverLate([parcel])
  }
  /** Restarts all servers but the joiners. The next configuration has only this member and the joiners. */
  const cutPower = (name: string) => {
    if (findMember(group.config, asServerId(name))?.serving !== true) return
    const joiners = group.config.members.filter(({ serving }) => !serving).map(({ server }) => server)
    awaitedRequests = [] // a server that restarts never answers its earlier requests
    group.cutPower(name, joiners)
  }
  const sendRequest = (name: string) => {
    if (requestCount >= REQUESTS_MAX) return
    requestCount++
    awaitedRequests.push(group.ask(name, drawInput(rng, requestCount)))
  }

  runRandomActions(rng, names, [
    { weight: 60, run: deliver },
    { weight: 3, run: sendRequest },
    { weight: 12, run: (name) => group.sync(name) },
    { weight: 2, run: (name) => group.tick(name) },
    { weight: 4, run: (name) => group.tell(name) },
    { weight: 3, run: (name) => manage(group, name, { mayDrop: false }) },
    { weight: 0.4, run: (name) => manage(group, name, { mayDrop: true }) },
    { weight: 0.5, run: (name) => group.endLease(name) },
    { weight: 0.1, run: cutPower },
  ])

  // The faults end. All servers learn the newest configuration, and get time to repeat what was lost.
  for (const name of names) group.tell(name)
  group.heal()
  group.heal()
  for (const name of names) awaitedRequests.push(group.get(name, 'a'), group.get(name, 'b'))
  expect(() => group.assertLinearizable(), `seed ${seed}`).not.toThrow()
  const unanswered = awaitedRequests.filter((request) => group.resultOf(request) === null)
  expect(unanswered, `seed ${seed}`).toEqual([])
  for (const name of names) expectNoUnfinishedWork(group, name, seed)
}

test('random walks are linearizable, and every request ends', () => {
  for (let seed = 1; seed <= WALKS; seed++) walk(seed)
}, 600_000)
