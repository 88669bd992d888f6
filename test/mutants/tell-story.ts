/** Runs the story whose title begins with the argument, and prints how it has failed, as JSON. */

import assert from 'node:assert/strict'
import { BROADCAST_STORIES } from '../chain/broadcast-stories.ts'
import { BYTE_TABLE_STORIES } from '../chain/byte-table-stories.ts'
import { CACHE_STORIES } from '../chain/cache-stories.ts'
import { CROWD_STORIES } from '../chain/crowd-stories.ts'
import { DAMAGE_STORIES } from '../chain/damage-stories.ts'
import { DIFFERING_KEY_STORIES } from '../chain/differing-key-stories.ts'
import { FAST_PATH_STORIES } from '../chain/fast-path-stories.ts'
import { HEAD_STORIES } from '../chain/head-stories.ts'
import { HISTORY_STORIES } from '../chain/history-stories.ts'
import { MIRROR_STORIES } from '../chain/mirror-stories.ts'
import { EARLY_ANSWER_STORIES } from '../client/core/early-answer-stories.ts'
import { FAST_CLIENT_STORIES } from '../client/core/fast-path-stories.ts'
import { READ_ROUND_STORIES } from '../coordinator/raft/read-round-stories.ts'
import { SLOW_DISK_STORIES } from '../coordinator/raft/slow-disk-stories.ts'
import { SESSION_STORIES } from '../coordinator/znodes/session-stories.ts'
import { SHORT_READ_STORIES } from '../server/redis/short-read-stories.ts'
import { replayScenario, scenarioFiles } from '../support/scenario-file.ts'
import { ScenarioWorld } from '../support/scenario-world.ts'
import { ABD_STORIES } from '../workbench/protocols/abd/abd-stories.ts'
import { HERMES_STORIES } from '../workbench/protocols/hermes/hermes-stories.ts'
import { PRIMARY_BACKUP_STORIES } from '../workbench/protocols/primary-backup/stories.ts'
import { QUORUM_STORIES } from '../workbench/protocols/quorum/lease-stories.ts'
import { READ_LEASE_STORIES } from '../workbench/protocols/quorum/read-lease-stories.ts'
import { ADMISSION_STORIES } from '../workbench/sim/admission-stories.ts'
import { LEASE_STORIES } from '../workbench/sim/control/lease-stories.ts'
import { HEALTH_STORIES, PROBATION_STORIES } from '../workbench/sim/failures/health-stories.ts'
import { JOINER_STORIES } from '../workbench/sim/failures/joiner-stories.ts'
import { LAST_FIT_MEMBER_STORIES } from '../workbench/sim/failures/last-fit-member-stories.ts'
import { LONE_STORIES } from '../workbench/sim/failures/lone-stories.ts'
import { NARROW_LINK_STORIES } from '../workbench/sim/failures/narrow-link-stories.ts'
import { NETWORK_STORIES } from '../workbench/sim/failures/network-stories.ts'
import { OUTVOTED_STORIES } from '../workbench/sim/failures/outvoted-stories.ts'
import { PAUSE_STORIES } from '../workbench/sim/failures/pause-stories.ts'
import { restoreStories, SET_BACK_STORIES } from '../workbench/sim/failures/restore-stories.ts'
import { SCRUB_STORIES } from '../workbench/sim/failures/scrub-stories.ts'
import { SLOWNESS_STORIES } from '../workbench/sim/failures/slowness-stories.ts'
import { LEADER_STORIES } from '../workbench/sim/leader-stories.ts'

/** A scenario's title begins with the name of its file. */
const SCENARIOS = Object.fromEntries(
  ['core', 'extensions']
    .flatMap((folder) => scenarioFiles(`test/chain/scenarios/${folder}`))
    .map((file) => [
      file.title,
      async () =>
        assert.ok(replayScenario(file, new ScenarioWorld()) === file.text, 'its output has changed'),
    ]),
)

const title = process.argv[2] ?? ''
const stories = [
  ADMISSION_STORIES,
  LEADER_STORIES,
  LEASE_STORIES,
  LAST_FIT_MEMBER_STORIES,
  JOINER_STORIES,
  PROBATION_STORIES,
  HEALTH_STORIES,
  NARROW_LINK_STORIES,
  NETWORK_STORIES,
  PAUSE_STORIES,
  SLOWNESS_STORIES,
  restoreStories('craq'),
  SET_BACK_STORIES,
  LONE_STORIES,
  DAMAGE_STORIES,
  SCRUB_STORIES,
  OUTVOTED_STORIES,
  DIFFERING_KEY_STORIES,
  SESSION_STORIES,
  SLOW_DISK_STORIES,
  READ_ROUND_STORIES,
  PRIMARY_BACKUP_STORIES,
  QUORUM_STORIES,
  READ_LEASE_STORIES,
  ABD_STORIES,
  HERMES_STORIES,
  FAST_PATH_STORIES,
  BYTE_TABLE_STORIES,
  FAST_CLIENT_STORIES,
  SHORT_READ_STORIES,
  CACHE_STORIES,
  MIRROR_STORIES,
  CROWD_STORIES,
  HISTORY_STORIES,
  EARLY_ANSWER_STORIES,
  BROADCAST_STORIES,
  HEAD_STORIES,
  SCENARIOS,
].flatMap((some) => Object.entries(some))
const story = stories.find(([one]) => one.startsWith(title))?.[1]
if (story === undefined) throw new Error(`no story begins with "${title}"`)
const failure = await story().then(
  () => null,
  (error: unknown) => (error instanceof Error ? error.message : String(error)),
)
console.log(JSON.stringify({ failure }))
