/**
 * A story is a scripted scenario that throws if the store misbehaves. The mutation tests expect a story to
 * fail when a safety rule is removed (see tell-story.ts), so it must pass with the correct code. This file
 * checks that for the tables below. Other tables of stories have test files in their own folders.
 */

import { test } from 'vitest'
import { BROADCAST_STORIES } from '../chain/broadcast-stories.ts'
import { BYTE_TABLE_STORIES } from '../chain/byte-table-stories.ts'
import { CACHE_STORIES } from '../chain/cache-stories.ts'
import { CROWD_STORIES } from '../chain/crowd-stories.ts'
import { FAST_PATH_STORIES } from '../chain/fast-path-stories.ts'
import { HEAD_STORIES } from '../chain/head-stories.ts'
import { HISTORY_STORIES } from '../chain/history-stories.ts'
import { MIRROR_STORIES } from '../chain/mirror-stories.ts'
import { EARLY_ANSWER_STORIES } from '../client/core/early-answer-stories.ts'
import { FAST_CLIENT_STORIES } from '../client/core/fast-path-stories.ts'
import { SHORT_READ_STORIES } from '../server/redis/short-read-stories.ts'
import { LEADER_STORIES } from '../workbench/sim/leader-stories.ts'

const STORIES = [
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
  LEADER_STORIES,
].flatMap((stories) => Object.entries(stories))

for (const [title, story] of STORIES) test(title, story)
