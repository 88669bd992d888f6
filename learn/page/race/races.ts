/**
 * The side-by-side runs of several protocols (races) that chapter 15 shows. test/page-chapters/races.test.ts
 * checks each sentence for the reader against the simulated run.
 */
import type { RaceScenario, RaceStop } from '../chapters/chapter.ts'
import {
  type Conditions,
  HEALTHY,
  LOAD_FROM_MS,
  lengthMsOf,
  type ProtocolName,
  RACE_MS,
} from './conditions.ts'

const CRASH_MS = 1000
/** No protocol has recovered from the crash yet at this time. */
const OUTAGE_MS = 1240

const stop = (atMs: number, text: string, ...look: ProtocolName[]): RaceStop => ({ atMs, text, look })

/**
 * The pauses (stops) and their sentences for a run whose conditions the visitor has changed. The sentences
 * are general, because the outcome is not known in advance.
 */
export const ownStops = (conditions: Conditions): readonly RaceStop[] => [
  stop(0, 'This race runs under your own conditions. Which protocol will win?'),
  stop(lengthMsOf(conditions), 'This is the result under your own conditions. Green marks the best times.'),
]

const race = (
  name: { id: string; title: string },
  conditions: Partial<Conditions>,
  stops: readonly RaceStop[],
): RaceScenario => ({
  kind: 'race',
  ...name,
  conditions: { ...HEALTHY, ...conditions },
  stops,
  watch: ['Predict the winner, and then press Play.', 'Move a slider, and the race runs again.'],
  outcome: stops.at(-1)?.text ?? '',
})

export const RACES: readonly RaceScenario[] = [
  race({ id: 'healthy', title: 'All healthy' }, {}, [
    stop(0, 'Each protocol gets the same write, and every message takes 10 ms. Which one answers first?'),
    stop(
      19,
      'A leader or a primary sends the value to all other replicas at once. A head sends it only to its successor.',
    ),
    stop(
      54,
      'Raft and primary/backup have answered after four message delays. The acknowledgement of a chain is still on its way back.',
      'raft',
      'backup',
    ),
    stop(
      80,
      'The chains have answered after six delays. If the tail answered the client, as in the original paper, they would need four.',
      'chain',
      'craq',
    ),
    stop(
      RACE_MS,
      'Under a light load, Raft and primary/backup win: a write takes about 50 ms instead of 70. Reads take 20 ms everywhere.',
      'raft',
      'backup',
    ),
  ]),
  race({ id: 'slow', title: 'One replica ten times slower' }, { slowness: 10 }, [
    stop(
      0,
      'The processor and the disk of the second replica are ten times slower. Whose writes have to wait for it?',
    ),
    stop(
      54,
      'Raft has answered, because the leader and the fast follower are a majority. The others wait for every replica.',
      'raft',
    ),
    stop(
      RACE_MS,
      'Raft wins: its writes still take about 50 ms, and all others take nearly twice as long as before. A slow leader would make Raft slow, too.',
      'raft',
    ),
  ]),
  race(
    { id: 'reads', title: '95 % reads' },
    { rate: 320, readPercent: 95, protocols: ['chain', 'craq', 'raft', 'raft-any'] },
    [
      stop(
        LOAD_FROM_MS,
        'The clients will send more reads than one replica can answer. Which protocols keep up?',
      ),
      stop(
        1500,
        'The tail of the chain and the leader of Raft are busy all the time, while their other replicas have little to do.',
        'chain',
        'raft',
      ),
      stop(
        RACE_MS,
        'CRAQ wins the reads with 20 ms, because every replica answers. Raft keeps up if its followers answer, but they must ask the leader first.',
        'craq',
      ),
    ],
  ),
  race({ id: 'writes', title: 'Many writes' }, { replicas: 5, rate: 80, readPercent: 10 }, [
    stop(
      LOAD_FROM_MS,
      'With five replicas, a single write takes more than twice as long in a chain. Who wins at 72 writes a second?',
    ),
    stop(
      RACE_MS,
      'The chains win, because each replica sends a value only once. A leader or a primary sends it four times, and cannot keep up.',
      'chain',
      'craq',
    ),
  ]),
  race(
    { id: 'head-dies', title: 'The head or leader dies' },
    { crash: { position: 'first', atMs: CRASH_MS } },
    [
      stop(
        LOAD_FROM_MS,
        'The head, the leader and the primary will crash after one second. Who still answers then?',
      ),
      stop(
        OUTAGE_MS,
        'No protocol can write. The chains still answer reads, because their tail is alive.',
        'chain',
        'craq',
      ),
      stop(
        RACE_MS,
        'All protocols write again. Raft has waited for its election timeout, and the others only for a short lease.',
        'chain',
        'craq',
      ),
    ],
  ),
  race(
    { id: 'tail-dies', title: 'The tail or a follower dies' },
    { crash: { position: 'last', atMs: CRASH_MS } },
    [
      stop(
        LOAD_FROM_MS,
        'The tail, a follower and a backup will crash after one second. Who still answers then?',
      ),
      stop(
        OUTAGE_MS,
        'Only Raft still writes. The primary and CRAQ still answer reads of clean keys, and the plain chain answers nothing.',
        'raft',
      ),
      stop(
        RACE_MS,
        'Raft wins, because a majority was alive all the time. The others could not write until the dead replica was removed.',
        'raft',
      ),
    ],
  ),
  race({ id: 'two-sites', title: 'Two sites' }, { distanceMs: 40 }, [
    stop(
      LOAD_FROM_MS,
      'The last replica and one client are at site B, which is 40 ms further away. Who writes fastest, and who reads fastest?',
    ),
    stop(
      RACE_MS,
      'Raft wins the writes, because its majority is at site A. CRAQ wins the reads: no other protocol answers in 20 ms at both sites.',
      'craq',
      'raft',
    ),
  ]),
]
