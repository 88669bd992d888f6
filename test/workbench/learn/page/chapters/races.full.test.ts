/**
 * Checks what the teaching page says about its races. A race simulates several protocols side by side, each
 * in its own lane. At each stop it pauses and shows a sentence. The last sentence is the race's outcome.
 */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import {
  type ExperimentDescription,
  parseExperimentDescription,
} from '../../../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../../../workbench/compare/description/experiment.ts'
import type { ProtocolRaceScenario } from '../../../../../workbench/learn/page/chapters/chapter.ts'
import {
  applyRaceSettingChanges,
  encodeRaceSettingChanges,
} from '../../../../../workbench/learn/page/race/changes.ts'
import {
  RACE_BASE_DURATION_MS,
  type RaceConditions,
  type RaceProtocolName,
  type RaceWorkloadRequest,
} from '../../../../../workbench/learn/page/race/conditions.ts'
import {
  experimentToRaceConditions,
  raceConditionsToTestbedOptions,
} from '../../../../../workbench/learn/page/race/experiment.ts'
import { PROTOCOL_RACE_SCENARIOS } from '../../../../../workbench/learn/page/race/races.ts'
import { laneStatisticsAtTime } from '../../../../../workbench/learn/page/race/record.ts'
import { SimulatedLane } from '../../../../../workbench/learn/page/race/simulated-lane.ts'
import type { RaceStills } from '../../../../../workbench/learn/page/race/stills.ts'
import { checkLinearizability } from '../../../../../workbench/sim/checker/check.ts'
import { eventsToOperations } from '../../../../../workbench/sim/client/history-recorder.ts'

/** Simulates one protocol until `untilMs`. */
async function run(
  protocol: RaceProtocolName,
  conditions: RaceConditions,
  untilMs = RACE_BASE_DURATION_MS,
): Promise<SimulatedLane> {
  const lane = new SimulatedLane(protocol, conditions)
  for await (const _ of lane.run()) if (lane.recordedMs >= untilMs) break
  return lane
}

/**
 * Returns the facts about one protocol at a given time. `read` and `write` have latencies in milliseconds,
 * and `waiting` counts the unanswered requests. Replica 0 is the first head, leader or primary.
 */
function factsAt(lane: SimulatedLane, nowMs: number) {
  const { record, conditions } = lane
  const { figures, members, busy, flying } = lane.viewAt(nowMs)
  const { replicas } = conditions
  const answersSoFar = record.answers.filter(({ atMs }) => atMs <= nowMs)
  // A request is recent if it was sent between 1100 and 100 ms ago, and not before a crash. A newer one may
  // still be in flight.
  const isRecent = (kind: RaceWorkloadRequest['kind']) => (request: RaceWorkloadRequest) =>
    request.kind === kind &&
    request.atMs > Math.max(nowMs - 1100, conditions.crash?.atMs ?? 0) &&
    request.atMs < nowMs - 100
  const recentAnswered = (kind: RaceWorkloadRequest['kind']) => {
    const count = answersSoFar.map(({ request }) => request).filter(isRecent(kind)).length
    if (count === 0) return 'none'
    return count === record.requests.filter(isRecent(kind)).length ? 'all' : 'some'
  }
  return {
    ...figures,
    conditions,
    members,
    readsAnswered: recentAnswered('read'),
    writesAnswered: recentAnswered('write'),
    // This list has the share of time for which each replica is busy, beginning with replica 0.
    busyByReplica: busy.map(({ read, write, other }) => read + write + other),
    // `write 0>1` is a write in flight from replica 0 (the head or leader) to replica 1.
    flying: flying.map(({ from, to, purpose }) => `${purpose} ${from}>${to}`),
    // These replicas have been sent a write directly by replica 0.
    writeReceivers: [
      ...new Set(
        record.flights
          .filter(
            ({ from, to, purpose, sentMs }) =>
              from === 0 && to < replicas && purpose === 'write' && sentMs <= nowMs,
          )
          .map(({ to }) => to),
      ),
    ].sort(),
  }
}

const within = (min: number, max: number) =>
  expect.toSatisfy(
    (value: number | null) => value !== null && value >= min && value <= max,
    `${min} to ${max}`,
  )
const about = (ms: number) => within(0.9 * ms, 1.1 * ms)
const median = (ms: number) => ({ median: about(ms) })

// These matchers are for the share of time for which a replica is busy.
const FULL = within(0.95, 1.001)
const HALF = within(0.3, 0.7)
const IDLE = within(0, 0.28)

// These matchers are for latencies in milliseconds. A failover takes longer if it must wait for a lease.
const PROMPT_MS = within(20, 60)
const OVERLOADED_MS = within(150, 5000)
const FAILOVER_MS = within(80, 200)
const FAILOVER_WITH_LEASE_MS = within(250, 500)

const CHAINS = 'chain craq'
const LEADER_BASED = 'raft backup'
const ALL = 'chain craq raft backup'
const SHORT_NAMES: Partial<Record<RaceProtocolName, string>> = {
  'raft-lease': 'raft',
  'raft-followers': 'followers',
  'primary-backup': 'backup',
  'primary-backup-local': 'local',
}
const HEALTHY = experimentToRaceConditions(readExperiment('healthy'))

function readExperiment(id: string): ExperimentDescription {
  const path = new URL(`../../../../../workbench/compare/experiments/race/${id}.json`, import.meta.url)
  return parseExperimentDescription(JSON.parse(readFileSync(path, 'utf8')))
}

/**
 * The claims of each stop. The keys are, from the outside in: the id of a race; a phrase of the stop's
 * sentence; and the short names of some protocols, separated by spaces. Each value must match what `factsAt`
 * returns for those protocols at that stop.
 */
const CLAIMS: Record<string, Record<string, Record<string, object>>> = {
  healthy: {
    // The median is null until the first answer arrives.
    'the same write': { [ALL]: { write: { median: null }, members: [0, 1, 2] } },
    'to all other replicas at once': {
      [LEADER_BASED]: { flying: expect.arrayContaining(['write 0>1', 'write 0>2']) },
      [CHAINS]: { flying: expect.arrayContaining(['write 0>1']), writeReceivers: [1] },
    },
    'after four message delays': {
      [LEADER_BASED]: { write: { median: within(40, 58) } },
      // The message from replica 1 to replica 0 is the acknowledgement, which is still on its way back.
      [CHAINS]: { write: { median: within(40, 62) }, flying: expect.arrayContaining(['other 1>0']) },
    },
    'about 55 ms instead of 60. Reads take 23 ms': {
      [LEADER_BASED]: { write: { median: within(50, 57) }, read: median(23) },
      [CHAINS]: { write: { median: within(57, 63) }, read: median(23) },
    },
  },
  slow: {
    'second replica are ten times slower': { [ALL]: { conditions: { slow: 'second', slowness: 10 } } },
    'Raft has answered': { raft: { waiting: 0 }, 'chain craq backup': { waiting: 1 } },
    'about 55 ms, and all others take about twice as long': {
      raft: { write: median(55) },
      backup: { write: median(1.9 * 55) },
      [CHAINS]: { write: median(2 * 60) },
    },
  },
  reads: {
    'more reads than one replica can answer': { craq: { conditions: { rate: 360, readPercent: 95 } } },
    'busy all the time': {
      chain: { busyByReplica: [IDLE, IDLE, FULL] },
      raft: { busyByReplica: [FULL, IDLE, IDLE] },
    },
    'CRAQ wins the reads with 23 ms': {
      craq: { read: median(23), busyByReplica: [HALF, HALF, HALF] },
      followers: { read: { median: within(40, 100) }, busyByReplica: [HALF, HALF, HALF] },
      'chain raft': { read: { median: OVERLOADED_MS } },
    },
  },
  writes: {
    '50% longer in a chain than in Raft. Who wins at 80 requests': {
      [CHAINS]: { write: median(90), conditions: { replicas: 5, rate: 80, readPercent: 10 } },
      [LEADER_BASED]: { write: { median: within(50, 65) } },
    },
    'no time to send each value four times': {
      [CHAINS]: { write: median(90), writeReceivers: [1] },
      [LEADER_BASED]: {
        write: { median: OVERLOADED_MS },
        writeReceivers: [1, 2, 3, 4],
        busyByReplica: [FULL, IDLE, IDLE, IDLE, IDLE],
      },
    },
  },
  'head-dies': {
    'crash after one second': { [ALL]: { conditions: { crash: { position: 'first', atMs: 1000 } } } },
    'The head of the plain chain had none. Both chains still answer reads': {
      chain: { writesAnswered: 'all', readsAnswered: 'all' },
      craq: { writesAnswered: 'none', readsAnswered: 'all' },
      raft: { writesAnswered: 'none', readsAnswered: 'none' },
      backup: { writesAnswered: 'none' },
    },
    'after less than half a second. The chains have answered reads all the time': {
      'craq raft backup': { writesAnswered: 'all', write: { p99: FAILOVER_WITH_LEASE_MS } },
      chain: { writesAnswered: 'all', write: { p99: FAILOVER_MS } },
      [CHAINS]: { read: { p99: PROMPT_MS } },
    },
  },
  'tail-dies': {
    'crash after one second': { [ALL]: { conditions: { crash: { position: 'last', atMs: 1000 } } } },
    'Raft has not stopped, and the primary writes again': {
      [LEADER_BASED]: { writesAnswered: 'all', readsAnswered: 'all' },
      craq: { writesAnswered: 'none', readsAnswered: 'all' },
      chain: { writesAnswered: 'none', readsAnswered: 'none' },
    },
    'until the dead replica was removed': {
      raft: { write: { p99: PROMPT_MS } },
      [CHAINS]: { writesAnswered: 'all', write: { p99: FAILOVER_WITH_LEASE_MS }, members: [0, 1] },
      backup: { writesAnswered: 'all', write: { p99: FAILOVER_MS }, members: [0, 1] },
    },
  },
  'two-sites': {
    '40 ms further away': { [ALL]: { conditions: { distanceMs: 40 } } },
    'only it takes 23 ms at both sites': {
      raft: { write: { medianAtA: about(55), medianAtB: about(130) } },
      'chain craq backup': { write: { medianAtA: within(120, 170), medianAtB: within(120, 250) } },
      craq: { read: { medianAtA: about(23), medianAtB: about(23) } },
      chain: { read: { medianAtA: about(100) } },
      [LEADER_BASED]: { read: { medianAtB: about(100) } },
    },
  },
  rivals: {
    'any replica takes a write': { 'hermes abd': { write: { median: null }, members: [0, 1, 2] } },
    'have answered. ABD needs two round trips': { 'craq local hermes': { waiting: 0 }, abd: { waiting: 1 } },
    'read as fast as CRAQ, and write a little faster. A read of ABD takes twice as long': {
      'local hermes': { read: median(23), write: median(55) },
      craq: { read: median(23), write: median(60) },
      abd: { read: median(2 * 23), write: median(75) },
    },
  },
}

const shortNameOf = (protocol: RaceProtocolName) => SHORT_NAMES[protocol] ?? protocol

test.each(PROTOCOL_RACE_SCENARIOS)('$title: every claim is about a protocol of the race', (race) => {
  const protocolLists = Object.values(CLAIMS[race.id] ?? {}).flatMap((claims) => Object.keys(claims))
  const claimedNames = protocolLists.flatMap((list) => list.split(' '))
  expect(claimedNames).not.toEqual([])
  expect(race.conditions.protocols.map(shortNameOf)).toEqual(expect.arrayContaining(claimedNames))
})

function expectClaimsHold({ id, stops }: ProtocolRaceScenario, lane: SimulatedLane): void {
  const claimsByPhrase = CLAIMS[id] ?? {}
  const phrases = Object.keys(claimsByPhrase)
  expect(stops.map(({ sentence }) => sentence)).toEqual(
    phrases.map((phrase) => expect.stringContaining(phrase)),
  )

  const shortName = shortNameOf(lane.protocol)
  const claimsByStop = Object.values(claimsByPhrase)
  for (const [index, { atMs, sentence }] of stops.entries()) {
    const claims = Object.entries(claimsByStop[index] ?? {}).filter(([protocols]) =>
      protocols.split(' ').includes(shortName),
    )
    for (const [, claim] of claims)
      expect(factsAt(lane, atMs), `${lane.protocol}: ${sentence}`).toMatchObject(claim)
  }
}

function expectLinearizable(lane: SimulatedLane): void {
  const operations = eventsToOperations(lane.history.events)
  expect(checkLinearizability(operations, { model: 'key-value' }).conclusion).toBe('linearizable')
}

/** The words with which the outcome of each race names its condition, and the settings that they mean. */
const CONDITIONS: Record<string, readonly [string, Partial<RaceConditions>]> = {
  healthy: ['With three replicas and a light load', { replicas: 3, rate: 30 }],
  slow: ['If a follower is slow', { slow: 'second', slowness: 10 }],
  reads: ['At 360 requests a second and 1000 bytes', { rate: 360, valueBytes: 1000 }],
  writes: ['At 80 requests a second and 1000 bytes', { rate: 80, valueBytes: 1000 }],
  'head-dies': ['If the head or leader crashes', { crash: { position: 'first', atMs: 1000 } }],
  'tail-dies': ['If a follower crashes', { crash: { position: 'last', atMs: 1000 } }],
  'two-sites': ['With its leader and a majority at site A', { replicas: 3, distanceMs: 40 }],
  rivals: ['Under a light load', { rate: 30, slowness: 1 }],
}

test.each(PROTOCOL_RACE_SCENARIOS)(
  '$title: the outcome begins with the condition under which it holds',
  ({ id, outcome, conditions }) => {
    const [words, settings] = CONDITIONS[id] ?? expect.fail(`no condition for ${id}`)
    expect(outcome.slice(0, words.length)).toBe(words)
    expect(conditions).toMatchObject(settings)
  },
)

test.each([
  {
    id: 'writes',
    changes: 'rate=60',
    phrase: 'At 60 requests a second, or with 300 bytes, Raft wins',
    kind: 'write',
    mediansMs: { chain: 92, craq: 92, 'raft-lease': 78 },
  },
  {
    id: 'writes',
    changes: 'valueBytes=300',
    phrase: 'At 60 requests a second, or with 300 bytes, Raft wins',
    kind: 'write',
    mediansMs: { chain: 73, craq: 73, 'raft-lease': 48 },
  },
  {
    id: 'reads',
    changes: 'valueBytes=300',
    phrase: 'At 300 bytes, all keep up',
    kind: 'read',
    mediansMs: { chain: 21, craq: 21, 'raft-lease': 21, 'raft-followers': 42 },
  },
] as const)(
  '$id with $changes has the result that its outcome predicts for that change',
  async ({ id, changes, phrase, kind, mediansMs }) => {
    const race = PROTOCOL_RACE_SCENARIOS.find((each) => each.id === id) ?? expect.fail(`no race ${id}`)
    expect(race.outcome).toContain(phrase)
    const conditions = applyRaceSettingChanges(race.conditions, changes)
    for (const [protocol, medianMs] of Object.entries(mediansMs) as [RaceProtocolName, number][]) {
      const { record } = await run(protocol, conditions)
      const statistics = laneStatisticsAtTime(record, RACE_BASE_DURATION_MS)
      expect(statistics[kind].median, protocol).toEqual(about(medianMs))
    }
  },
)

test.each(PROTOCOL_RACE_SCENARIOS)(
  '$title: each protocol is linearizable, and does what the stops and the precomputed pictures show',
  async (race) => {
    const { id, conditions } = race
    const lanes: SimulatedLane[] = []
    for (const protocol of conditions.protocols) {
      const lane = await run(protocol, conditions)
      lanes.push(lane)
      expectClaimsHold(race, lane)
      expectLinearizable(lane)
    }
    const advice = 'If the cores have changed, renew the stills: npx vitest run chapters/races -u'
    await expect(encodeStills(race, lanes)).toMatchFileSnapshot(
      `../../../../../workbench/learn/page/race/stills/${id}.jsonl`,
      advice,
    )
  },
)

test.each(PROTOCOL_RACE_SCENARIOS)(
  '$title: the page simulates what the experiment file describes',
  ({ id, conditions }) => {
    const { contenders, points, costs } = buildExperiment(readExperiment(id))
    expect(
      conditions.protocols.map((protocol) => raceConditionsToTestbedOptions(protocol, conditions)),
    ).toEqual(contenders.map((contender) => ({ contender, point: points[0], costs })))
  },
)

test.each(['hermes', 'abd'] as const)('%s goes on after a crash with writes in flight', async (protocol) => {
  const crash = { position: 'first', atMs: 500 } as const
  const lane = await run(protocol, { ...HEALTHY, rate: 100, readPercent: 20, crash }, 2000)
  const answered = new Set(lane.record.answers.map(({ request }) => request))
  // The requests of the last 500 ms may still be in flight.
  expect(lane.record.requests.filter((request) => request.atMs < 1500 && !answered.has(request))).toEqual([])
  expect(lane.history.counts.unknown, 'writes that the crash has interrupted').toBeGreaterThan(0)
  expectLinearizable(lane)
})

test('a slow leader makes Raft slow, too', async () => {
  const { record } = await run('raft-lease', { ...HEALTHY, slowness: 10, slow: 'first' }, 200)
  // A write takes about 55 ms with a healthy leader.
  expect(laneStatisticsAtTime(record, 200).write.median).toBeGreaterThan(100)
})

test('a scheduled crash does not change the messages that are sent before it', async () => {
  const flightsBeforeCrash = async (crash: RaceConditions['crash']) =>
    (await run('craq', { ...HEALTHY, crash }, 1100)).record.flights.filter(({ sentMs }) => sentMs < 1050)
  const flightsWithoutCrash = await flightsBeforeCrash(null)
  expect(flightsWithoutCrash).not.toEqual([])
  expect(await flightsBeforeCrash({ position: 'first', atMs: 1050 })).toEqual(flightsWithoutCrash)
})

test('the URL encodes the changes between any two races, and invalid settings in it are ignored', () => {
  for (const { conditions: from } of PROTOCOL_RACE_SCENARIOS)
    for (const { conditions: to } of PROTOCOL_RACE_SCENARIOS)
      expect(applyRaceSettingChanges(from, encodeRaceSettingChanges({ from, to }))).toEqual(to)
  const nonsense =
    'replicas=99&valueBytes=0&rate=0&rate=1e2&slowness=&slow=x&crash=last@-1&protocols=craq,x&__proto__=1&&='
  expect(applyRaceSettingChanges(HEALTHY, nonsense)).toEqual(HEALTHY)
})

/** Encodes the stills: the precomputed pictures that the page shows before its simulations have run. */
function encodeStills({ stops }: ProtocolRaceScenario, lanes: readonly SimulatedLane[]): string {
  // The page shows shares as percentages, and latencies in whole milliseconds.
  const digitsOf = (name: string, value: number) => {
    const isLatency = name.startsWith('median') || name.startsWith('p99')
    if (isLatency) return 0
    return value < 1 ? 5 : 1
  }
  const roundNumbers = (name: string, value: unknown) =>
    typeof value === 'number' ? Number(value.toFixed(digitsOf(name, value))) : value
  // A dot of the chart cannot show a difference of 5 %, and fewer distinct numbers make the page smaller.
  const roundCoarsely = (ms: number) => Math.round(1.1 ** Math.round(Math.log(ms) / Math.log(1.1)))
  const lines = lanes.map((lane): RaceStills => {
    const latencies = new Map(
      lane.record.answers.map(({ request, tookMs }) => [request, roundCoarsely(tookMs)]),
    )
    return {
      protocol: lane.protocol,
      views: stops.map(({ atMs }) => lane.viewAt(atMs)),
      timesMs: lane.record.requests.map((request) => latencies.get(request) ?? null),
    }
  })
  return lines.map((line) => `${JSON.stringify(line, roundNumbers)}\n`).join('')
}
