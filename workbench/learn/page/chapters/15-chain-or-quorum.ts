import { PROTOCOL_RACE_SCENARIOS } from '../race/races.ts'
import { SCENARIO_START_MS, timedAction, timedPutAction } from './actions.ts'
import type { BoardScenario, Chapter } from './chapter.ts'
import { createBoardScenario } from './create-scenario.ts'
import {
  createStop,
  messageIsInFlight,
  operationHasState,
  operationLatencyInRange,
  replicasHaveFields,
  replicasHaveKeyVersions,
} from './stop-conditions.ts'

/** The time for one message between two machines: the typical time, and the range that a claim accepts. */
const MESSAGE_MS = { typical: 20, min: 15, max: 26 }

/** Creates a scenario that follows one write through a chain with this number of servers. */
const chainLengthScenario = (servers: number, id: string, title: string, outcome: string): BoardScenario =>
  createBoardScenario({
    id,
    title,
    watch: ['The write travels down the chain, one step after another.'],
    outcome,
    // With this seed, the delays of the write's messages are near their mean.
    options: { servers, replicationFactor: servers, seed: 3 },
    actions: [timedPutAction(-1500, 'client-1', 'x', 'A'), timedPutAction(0, 'client-1', 'x', 'B')],
    fromMs: SCENARIO_START_MS - 100,
    untilMs: SCENARIO_START_MS + 1000,
    stops: [
      createStop({
        sentence: `This chain has ${servers} servers, and a message takes about ${MESSAGE_MS.typical} ms. Client 1 writes x = B.`,
        highlights: ['client-1', 'client-1>n1'],
        when: operationHasState('put x=B', 'open'),
        claims: [replicasHaveFields(`n${servers}`, { role: 'tail' })],
      }),
      createStop({
        sentence: 'After one message, the write is at the head.',
        highlights: ['n1'],
        when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
        claims: [replicasHaveKeyVersions('n2', 'A clean')],
      }),
      createStop({
        sentence: `After ${servers} messages, the tail commits. It answers the client with message ${servers + 1}.`,
        highlights: [`n${servers}`, `n${servers}>client-1`],
        when: replicasHaveKeyVersions(`n${servers}`, 'B clean'),
        claims: [replicasHaveKeyVersions('n1', 'B dirty, A clean')],
      }),
      createStop({
        sentence: `Client 1 has its answer after ${servers + 1} messages in a row, or about ${MESSAGE_MS.typical * (servers + 1)} ms. At the head, B is still dirty.`,
        highlights: ['client-1'],
        when: operationHasState('put x=B', 'ok'),
        claims: [
          operationLatencyInRange('put x=B', [
            MESSAGE_MS.min * (servers + 1),
            MESSAGE_MS.max * (servers + 1),
          ]),
          replicasHaveKeyVersions('n1', 'B dirty, A clean'),
        ],
      }),
      createStop({
        sentence: `The acknowledgement has needed ${servers - 1} messages to reach the head. It answers, too, in case the answer of the tail was lost.`,
        highlights: ['n1', 'n1>client-1'],
        when: replicasHaveKeyVersions('n1', 'B clean'),
      }),
    ],
  })

export const CHAIN_OR_QUORUM_CHAPTER: Chapter = {
  id: '15-chain-or-quorum',
  number: 15,
  title: 'Chain or quorum? The costs',
  summary:
    'A chain passes a write from one member to the next. In a quorum, such as Raft, a leader sends it to all members at once.',
  question: {
    text: 'One of three servers becomes ten times slower. It is neither the head nor the leader. How long does a write take now, in a chain and in a quorum such as Raft?',
    choices: [
      'it takes much longer in both',
      'it takes much longer in a chain, and as long as before in a quorum',
      'it takes as long as before in a chain, and much longer in a quorum',
    ],
    answer: 1,
    // This is the race with a slow server, from `PROTOCOL_RACE_SCENARIOS`.
    shownBy: 'slow',
    because:
      'A chain waits for every member. A quorum waits only for the fastest majority, unless the leader’s CPU or link is the slow one.',
  },
  scenarios: [
    ...PROTOCOL_RACE_SCENARIOS,
    createBoardScenario({
      id: 'slow-member',
      title: 'One slow member',
      watch: ['Where does the write wait?'],
      outcome: 'The write takes longer than half a second.',
      options: { seed: 1 },
      actions: [
        timedPutAction(-1500, 'client-1', 'x', 'A'),
        timedAction(-500, { type: 'slow', node: 'n2', costMs: 40 }),
        timedPutAction(0, 'client-1', 'x', 'B'),
      ],
      fromMs: SCENARIO_START_MS - 200,
      untilMs: SCENARIO_START_MS + 6000,
      stops: [
        createStop({
          sentence: 'n2 is alive but slow: it needs 40 ms for each message.',
          highlights: ['n2'],
          when: ({ servers }) => servers[1]?.slowMs === 40,
        }),
        createStop({
          sentence: 'Client 1 writes x = B. The head has the write at once, and passes it to n2.',
          highlights: ['n1', 'n1>n2'],
          when: replicasHaveKeyVersions('n1', 'B dirty, A clean'),
          claims: [messageIsInFlight('n1>n2', 'append')],
        }),
        createStop({
          sentence:
            'n2 has handled the write at last. The healthy n3 had to wait, because no write can skip a member.',
          highlights: ['n2', 'n3'],
          when: replicasHaveKeyVersions('n2', 'B dirty, A clean'),
          claims: [replicasHaveKeyVersions('n3', 'A clean')],
        }),
        createStop({
          sentence: 'The tail commits B only now. It had to hear from the slow n2 that B is on the disks.',
          highlights: ['n2', 'n3'],
          when: replicasHaveKeyVersions('n3', 'B clean'),
          claims: [messageIsInFlight('n3>n2', 'ack')],
        }),
        createStop({
          sentence:
            'The write took more than half a second, because messages queue at n2. A majority of n1 and n3 would not have waited for n2.',
          highlights: ['client-1'],
          when: operationHasState('put x=B', 'ok'),
          claims: [operationLatencyInRange('put x=B', [500, 1000])],
        }),
      ],
    }),
    chainLengthScenario(
      3,
      'three',
      'A chain of three',
      'The write takes about 80 ms: four message delays of 20 ms, and the disks.',
    ),
    chainLengthScenario(
      5,
      'five',
      'A chain of five',
      'The write takes about 120 ms: six message delays of 20 ms, and the disks.',
    ),
    {
      kind: 'map',
      id: 'map',
      title: 'The map',
      watch: ['Choose regions and a workload, and see who wins.'],
      outcome: 'CRAQ wins if most requests are reads, and few of those reads meet a write.',
    },
  ],
}
