/**
 * The races of chapter 15. A race runs several protocols side by side. Their conditions are in
 * workbench/compare/experiments/race. test/workbench/learn/page/chapters/races.full.test.ts checks each
 * sentence for the reader against the simulated run.
 */
import { parseExperimentDescription } from '../../../compare/description/description.ts'
import headDies from '../../../compare/experiments/race/head-dies.json' with { type: 'json' }
import healthy from '../../../compare/experiments/race/healthy.json' with { type: 'json' }
import reads from '../../../compare/experiments/race/reads.json' with { type: 'json' }
import rivals from '../../../compare/experiments/race/rivals.json' with { type: 'json' }
import slow from '../../../compare/experiments/race/slow.json' with { type: 'json' }
import tailDies from '../../../compare/experiments/race/tail-dies.json' with { type: 'json' }
import twoSites from '../../../compare/experiments/race/two-sites.json' with { type: 'json' }
import writes from '../../../compare/experiments/race/writes.json' with { type: 'json' }
import type { ProtocolRaceScenario, RaceStop } from '../chapters/chapter.ts'
import {
  LOAD_START_MS,
  RACE_BASE_DURATION_MS,
  type RaceConditions,
  type RaceProtocolName,
  raceDurationMs,
} from './conditions.ts'
import { experimentToRaceConditions } from './experiment.ts'

/** The time of the middle stop in the races with a crash. A lease of the dead replica is still valid then. */
const DURING_OUTAGE_MS = 1240

/** Creates a stop: a moment at which the race pauses, shows a sentence, and highlights some protocols. */
const stop = (atMs: number, sentence: string, ...highlights: RaceProtocolName[]): RaceStop => ({
  atMs,
  sentence,
  highlights,
})

/**
 * Returns the stops of a race whose conditions the reader has changed. Their sentences
 * are general, because the outcome is not known in advance.
 */
export const stopsForCustomRace = (conditions: RaceConditions): readonly RaceStop[] => [
  stop(0, 'This race runs under your own conditions. Which protocol will win?'),
  stop(
    raceDurationMs(conditions),
    'This is the result under your own conditions. The best times are framed, unless all are close.',
  ),
]

const race = (
  id: string,
  experiment: { readonly title: string },
  stops: readonly RaceStop[],
): ProtocolRaceScenario => ({
  kind: 'race',
  id,
  title: experiment.title,
  conditions: experimentToRaceConditions(parseExperimentDescription(experiment)),
  stops,
  watch: ['Predict the winner, and then press Play.', 'Move a slider, and the race runs again.'],
  outcome: stops.at(-1)?.sentence ?? '',
})

export const PROTOCOL_RACE_SCENARIOS: readonly ProtocolRaceScenario[] = [
  race('healthy', healthy, [
    stop(0, 'Each protocol gets the same write, and every message takes 10 ms. Which one answers first?'),
    stop(
      21,
      'A leader or a primary sends the value to all other replicas at once. A head sends it only to its successor.',
    ),
    stop(
      62,
      'All have answered after four message delays. In a chain the tail has answered, and its acknowledgement is still on the way back.',
      'chain',
      'craq',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'With three replicas and a light load, Raft and primary/backup win narrowly: a write takes about 55 ms instead of 60. Reads take 23 ms everywhere.',
      'raft-lease',
      'primary-backup',
    ),
  ]),
  race('slow', slow, [
    stop(
      0,
      'The CPU and the disk of the second replica are ten times slower. Whose writes have to wait for it?',
    ),
    stop(
      60,
      'Raft has answered, because the leader and the fast follower are a majority. The others wait for every replica.',
      'raft-lease',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'If a follower is slow, Raft wins: its writes still take about 55 ms, and all others take about twice as long as before. A leader with a slow CPU slows Raft, too.',
      'raft-lease',
    ),
  ]),
  race('reads', reads, [
    stop(
      LOAD_START_MS,
      'The clients will send more reads than one replica can answer. Which protocols keep up?',
    ),
    stop(
      1500,
      'The tail of the chain and the leader of Raft are busy all the time, while their other replicas have little to do.',
      'chain',
      'raft-lease',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'At 360 requests a second and 1000 bytes, CRAQ wins the reads with 23 ms, because every replica answers alone. At 300 bytes, all keep up.',
      'craq',
    ),
  ]),
  race('writes', writes, [
    stop(
      LOAD_START_MS,
      'With five replicas, a single write takes 50% longer in a chain than in Raft. Who wins at 80 requests a second, of which 72 are writes?',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'At 80 requests a second and 1000 bytes, the chains win: a leader has no time to send each value four times. At 60 requests a second, or with 300 bytes, Raft wins.',
      'chain',
      'craq',
    ),
  ]),
  race('head-dies', headDies, [
    stop(
      LOAD_START_MS,
      'The head, the leader and the primary will crash after one second. Who still answers then?',
    ),
    stop(
      DURING_OUTAGE_MS,
      'If the dead replica had a lease for reads, writes wait until it ends. The head of the plain chain had none. Both chains still answer reads.',
      'chain',
      'craq',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'If the head or leader crashes, all write again after less than half a second. The chains have answered reads all the time, as their tail is alive.',
      'chain',
      'craq',
    ),
  ]),
  race('tail-dies', tailDies, [
    stop(
      LOAD_START_MS,
      'The tail, a follower and a backup will crash after one second. Who still answers then?',
    ),
    stop(
      DURING_OUTAGE_MS,
      'Raft has not stopped, and the primary writes again. The chains wait for the lease of their tail, and of the two only CRAQ answers reads.',
      'raft-lease',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'If a follower crashes, Raft wins, because its leader and a majority are alive. The others could not write until the dead replica was removed.',
      'raft-lease',
    ),
  ]),
  race('two-sites', twoSites, [
    stop(
      LOAD_START_MS,
      'The last replica and one client are at site B, which is 40 ms further away. Who writes fastest, and who reads fastest?',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'With its leader and a majority at site A, Raft wins the writes. With most keys clean, CRAQ wins the reads: only it takes 23 ms at both sites.',
      'craq',
      'raft-lease',
    ),
  ]),
  race('rivals', rivals, [
    stop(
      0,
      'Hermes and ABD have no leader, so any replica takes a write. Hermes waits for all replicas, and ABD for a majority. Which is faster?',
    ),
    stop(
      62,
      'CRAQ, Hermes and the primary have answered. ABD needs two round trips, because it first asks a majority for their timestamps.',
      'craq',
      'primary-backup-local',
      'hermes',
    ),
    stop(
      RACE_BASE_DURATION_MS,
      'Under a light load, Hermes and the primary read as fast as CRAQ, and write a little faster. A read of ABD takes twice as long, as it asks a majority.',
      'primary-backup-local',
      'hermes',
    ),
  ]),
]
