/** Stories of joiners that are too slow for the writes, and of servers that are all equally slow. */
import assert from 'node:assert/strict'
import { CLIENT_TICK_MS } from '../../../../client/core/limits.ts'
import { asKey, asMillis } from '../../../../protocol/ids.ts'
import { slotOfKey } from '../../../../protocol/slots.ts'
import { SimClient } from '../../../../workbench/sim/client/sim-client.ts'
import { SimCluster } from '../../../../workbench/sim/cluster.ts'
import type { SimClusterShape } from '../../../../workbench/sim/cluster-shape.ts'
import { NarrowLinks } from '../../../../workbench/sim/faults/narrow-links.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'

type Shape = Partial<SimClusterShape>

const VALUE_BYTES = 50_000
const WRITERS = 4
/** The pause between writes at which the writers together write about 1 MB a second. */
const PAUSE_MS = 200
/** A join may cost the writers at most a quarter of their rate. */
const RATE_SHARE_MIN = 0.75
/** The usual time between the start of a disk's hang and the removal of its member. */
const HUNG_LEAVES_AFTER_S = 2.5

async function begin(shape: Shape) {
  const cluster = new SimCluster({ rng: new Rng(1), shape: { coordinators: 1, chains: 1, ...shape } })
  assert.ok(await cluster.begin())
  const serving = (): string[] =>
    (cluster.config('c0')?.members ?? []).flatMap((one) => (one.serving && !one.leaving ? one.server : []))
  const reasons = () =>
    [...cluster.managers.values()]
      .flatMap((one) => one.status().waiting.map(({ reason }) => reason))
      .join('\n')
  /** Returns the seconds until the condition holds. */
  async function secondsUntil(holds: () => boolean, withinS: number): Promise<number> {
    const beganUs = cluster.scheduler.nowUs
    const hasHappened = await cluster.until(holds, withinS)
    assert.ok(hasHappened, cluster.failure?.what ?? `after ${withinS} s, ${serving()} serve: ${reasons()}`)
    return (cluster.scheduler.nowUs - beganUs) / 1e6
  }
  return { cluster, serving, reasons, secondsUntil }
}

/**
 * Lets the last member miss some seconds of writes, and join again. The spares are down.
 * @param bytesPerSecond - the bandwidth of the links to some of the servers.
 */
async function rejoinUnderLoad(shape: Shape, bytesPerSecond: Record<string, number>, pauseMs = PAUSE_MS) {
  const sizes = {
    valueBytesMax: VALUE_BYTES,
    retainedBytesMax: 2e6,
    segmentBytes: 1e6,
    retainedLogBytesMax: 1e9,
  }
  const story = await begin({ clients: 0, ...sizes, ...shape })
  const { cluster, serving, secondsUntil } = story
  const writes = startWriters(cluster, pauseMs, shape.valueBytesMax ?? VALUE_BYTES)
  await cluster.runForSeconds(1)
  const staying = serving().slice(0, -1)
  const joiner = serving().at(-1) ?? ''
  for (const server of cluster.servers) if (!staying.includes(server.name)) server.crash()
  const links = new NarrowLinks(cluster.scheduler)
  cluster.network.costModel = links
  for (const [to, rate] of Object.entries(bytesPerSecond))
    for (const from of staying) links.narrow(from, to, rate)
  await secondsUntil(() => cluster.config('c0')?.members.length === staying.length, 10)
  await cluster.runForSeconds(1)
  const rateOver = async (seconds: number) => {
    const before = writes.count
    await cluster.runForSeconds(seconds)
    return (writes.count - before) / seconds
  }
  const rateBeforeJoin = await rateOver(5)
  cluster.server(joiner).boot()
  // The steps are short, so that a story can add a fault before the join ends.
  for (let ms = 0; cluster.config('c0')?.joining?.server !== joiner; ms++) {
    assert.ok(ms < 10_000, `${joiner} does not join`)
    await cluster.runForSeconds(0.001)
  }
  async function assertWritersKeepTheirRate(seconds: number): Promise<void> {
    for (let passed = 0; passed < seconds; passed += 5) {
      const rate = await rateOver(5)
      assert.ok(
        rate >= RATE_SHARE_MIN * rateBeforeJoin,
        cluster.failure?.what ?? `${rate} of ${rateBeforeJoin} writes a second remain`,
      )
    }
  }
  return { links, assertWritersKeepTheirRate, ...story }
}

function startWriters(cluster: SimCluster, pauseMs: number, bytes: number): { readonly count: number } {
  const client = new SimClient({
    network: cluster.network,
    process: cluster.addProcess('writer'),
    servers: cluster.servers.map(({ name }) => name),
    exactlyOnce: true,
    caches: false,
    lostRecalls: 0,
    codec: false,
    tickMs: CLIENT_TICK_MS,
  })
  const writes = { count: 0 }
  const expiry = { type: 'set', atWallMs: asMillis(0) } as const
  const value = new Uint8Array(bytes)
  function write(writer: number): void {
    const key = asKey(`key-${writer}`)
    const command = { type: 'put', key, value, expiry, condition: null } as const
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    const goOn = () => cluster.scheduler.after(1000 * pauseMs, () => write(writer))
    const done = () => {
      writes.count++
      goOn()
    }
    const request = { type: 'write', command, destination, timeoutMs: 10_000, bytes } as const
    client.process.run(() => client.submit(request, { done, failed: goOn }))
  }
  client.boot()
  for (let writer = 0; writer < WRITERS; writer++) write(writer)
  return writes
}

async function replacesNarrowJoiner(shape: Shape): Promise<void> {
  const story = await rejoinUnderLoad({ servers: 4, ...shape }, { n3: 400_000 })
  const { cluster, serving, reasons, secondsUntil } = story
  await story.assertWritersKeepTheirRate(25)
  assert.match(reasons(), /n3 cannot catch up with c0/)
  cluster.server('n4').boot()
  await secondsUntil(() => serving().includes('n4'), 10)
}

const SMALL_VALUES = { valueBytesMax: 500 } as const
const SMALL_SNAPSHOT = { valueBytesMax: 10_000, retainedLogBytesMax: 0, retainedBytesMax: 1e6 } as const
const ONE_SPARE = { servers: 4, clients: 1, thinkMs: [100, 200] } as const

type Server = SimCluster['servers'][number]
type Fault = (server: Server, cluster: SimCluster) => void | Promise<void>

const hangsFor =
  (seconds: number): Fault =>
  async ({ disk }, cluster) => {
    disk.hang()
    await cluster.runForSeconds(seconds)
    disk.release()
  }

const slowsDownForAWhile: Fault = async ({ disk }, cluster) => {
  disk.extraUs = 300_000
  await cluster.runForSeconds(8)
  disk.extraUs = 0
}

const hangsForGood: Fault = ({ disk }) => disk.hang()

const OTHER_FAILURES: Record<string, Fault> = {
  dead: (server) => server.crash(),
  frozen: ({ disk }) => disk.process.pause(),
  'cut off'({ name }, { servers, network }) {
    for (const other of servers) if (other.name !== name) network.cut(name, other.name)
  },
  full: ({ disk }) => disk.fill(0.5),
  'unable to write'({ disk }) {
    disk.full = true
  },
  async 'frozen after it has reported a hung disk'({ disk }, cluster) {
    disk.hang()
    await cluster.runForSeconds(2.4)
    disk.process.pause()
  },
}

/**
 * Injects each earlier fault into the current head, which is then replaced. Then injects `failure` into the
 * new head, and returns the seconds until that head leaves.
 */
async function secondsToLeave(failure: Fault, earlier: readonly Fault[] = []): Promise<number> {
  const { cluster, serving, secondsUntil } = await begin({ ...ONE_SPARE, clients: 0 })
  startWriters(cluster, PAUSE_MS, 10)
  const head = () => cluster.server(serving()[0] ?? '')
  await cluster.runForSeconds(3)
  for (const fault of earlier) {
    await fault(head(), cluster)
    await cluster.runForSeconds(12)
  }
  assert.equal(cluster.observer.chains.dropCount('c0'), earlier.length)
  const failed = head()
  await failure(failed, cluster)
  return secondsUntil(() => !serving().includes(failed.name), 10)
}

/** Allows half a second of error, because a failure is noticed only with the next write, probe or report. */
function assertAbout(seconds: number, expected: number, what: string): void {
  assert.ok(
    Math.abs(seconds - expected) <= 0.5,
    `a member that is ${what} left after ${seconds} s, not ${expected} s`,
  )
}

export const SLOWNESS_STORIES = {
  'a joiner with a narrow link hardly slows the writers, and a spare replaces it': () =>
    replacesNarrowJoiner({}),
  'a primary treats a joiner with a narrow link as a tail does': () =>
    replacesNarrowJoiner({ replication: 'primary-backup' }),

  async 'a joiner whose snapshot ends while it is far behind does not become a member'() {
    const story = await rejoinUnderLoad(
      { retainedLogBytesMax: 0, retainedBytesMax: 8e6 },
      { n3: 300_000 },
      100,
    )
    await story.secondsUntil(() => /n3 cannot catch up with c0/.test(story.reasons()), 10)
    await story.assertWritersKeepTheirRate(15)
    assert.equal(story.cluster.observer.chains.dropCount('c0'), 1)
  },

  async 'a slow joiner does not become a member, although its snapshot ends before many writes have queued'() {
    const story = await rejoinUnderLoad(SMALL_SNAPSHOT, { n3: 150_000 }, 100)
    await story.assertWritersKeepTheirRate(5)
    assert.equal(story.cluster.config('c0')?.members.length, 2)
  },

  async 'a joiner with a slow disk hardly slows the writers, and a spare replaces it'() {
    const story = await rejoinUnderLoad({ servers: 4, ...SMALL_VALUES }, {})
    story.cluster.server('n3').disk.extraUs = 500_000
    await story.assertWritersKeepTheirRate(10)
    // The verdict takes long, because at first the joiner gets closer while it copies the missed writes.
    await story.secondsUntil(() => /n3 cannot catch up with c0/.test(story.reasons()), 35)
    assert.equal(story.cluster.observer.chains.dropCount('c0'), 1)
    story.cluster.server('n4').boot()
    await story.secondsUntil(() => story.serving().includes('n4'), 10)
  },

  async 'a very distant joiner becomes a member, although it always lacks the newest writes'() {
    const { cluster, serving, secondsUntil } = await rejoinUnderLoad(SMALL_VALUES, {})
    cluster.network.delay('n2', 'n3', 400_000)
    cluster.network.delay('n3', 'n2', 400_000)
    await secondsUntil(() => serving().length === 3, 10)
  },

  async 'a slightly slow joiner costs at most a quarter of the write rate, and serves once its link heals'() {
    const story = await rejoinUnderLoad({}, { n3: 650_000 })
    await story.assertWritersKeepTheirRate(25)
    story.links.widenAll()
    await story.secondsUntil(() => story.serving().length === 3 && story.reasons() === '', 10)
  },

  async 'a joiner that is as quick as the members is admitted, although the writers saturate the chain'() {
    const story = await rejoinUnderLoad({}, { n2: 1e6, n3: 1e6 }, 20)
    await story.assertWritersKeepTheirRate(25)
    assert.doesNotMatch(story.reasons(), /cannot catch up/)
    await story.secondsUntil(() => story.serving().length === 3, 60)
  },

  async 'a chain with one member admits a joiner whose link is too narrow for the usual write rate'() {
    const { serving, secondsUntil } = await rejoinUnderLoad(
      { servers: 2, replicationFactor: 2 },
      { n2: 600_000 },
    )
    await secondsUntil(() => serving().length === 2, 90)
  },

  async 'if every head is slow, the chain waits longer and longer to replace it, also under a new manager'() {
    const { cluster, serving, reasons, secondsUntil } = await begin({ coordinators: 3, ...ONE_SPARE })
    async function secondsToReplaceSlowHead(meanwhile = async () => {}): Promise<number> {
      const { name, disk } = cluster.server(serving()[0] ?? '')
      disk.extraUs = 300_000
      await meanwhile()
      const seconds = await secondsUntil(() => !serving().includes(name), 90)
      disk.extraUs = 0
      await cluster.runForSeconds(12)
      return seconds
    }
    assert.ok((await secondsToReplaceSlowHead()) < 10)
    assert.ok((await secondsToReplaceSlowHead()) < 10)
    assert.ok((await secondsToReplaceSlowHead()) > 30, 'the third replacement has not waited')
    const fourth = await secondsToReplaceSlowHead(async () => {
      await secondsUntil(() => /did not make c0 faster.* 60 s/.test(reasons()), 10)
      cluster.coordinators
        .find(({ name }) => cluster.managers.get(name)?.status().leads)
        ?.disk.process.crash()
    })
    assert.ok(fourth > 60, 'the new manager has forgotten the wait')
  },

  async 'futile replacements of slow members do not delay the replacement of a hung one'() {
    const seconds = await secondsToLeave(hangsForGood, [slowsDownForAWhile, slowsDownForAWhile])
    assertAbout(seconds, HUNG_LEAVES_AFTER_S, 'hung')
  },

  async 'a hung member leaves as soon as its hang is longer than the earlier hangs that ended'() {
    assertAbout(await secondsToLeave(hangsForGood, [hangsFor(3), hangsFor(3)]), 3.5, 'hung')
    assertAbout(await secondsToLeave(hangsForGood, [hangsFor(7), hangsFor(3)]), 7.5, 'hung')
  },

  async 'a hang that is long enough to count as a failure does not lengthen the wait at the next hang'() {
    assertAbout(await secondsToLeave(hangsForGood, [hangsFor(3), hangsFor(3), hangsFor(8)]), 3.5, 'hung')
  },

  async 'futile replacements of hung members do not delay the removal of one that fails in another way'() {
    for (const [what, failure] of Object.entries(OTHER_FAILURES))
      assertAbout(
        await secondsToLeave(failure, [hangsFor(6), hangsFor(6)]),
        await secondsToLeave(failure),
        what,
      )
  },

  async 'if all disks hang now and then, only two members are replaced, but a real failure still counts'() {
    const { cluster, serving, secondsUntil } = await begin(ONE_SPARE)
    const head = () => cluster.server(serving()[0] ?? '')
    for (let hangs = 0; hangs < 4; hangs++) {
      const { disk } = head()
      disk.hang()
      await cluster.runForSeconds(4)
      disk.release()
      await cluster.runForSeconds(4)
    }
    assert.equal(cluster.observer.chains.dropCount('c0'), 2)
    const hung = head()
    hung.disk.hang()
    await secondsUntil(() => !serving().includes(hung.name), 6)
    await secondsUntil(() => serving().length === 3, 5)
    const dead = head()
    dead.crash()
    await secondsUntil(() => !serving().includes(dead.name), 1)
  },
}
