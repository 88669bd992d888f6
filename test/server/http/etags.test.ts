import { expect, test } from 'vitest'
import { ETags } from '../../../server/http/etags.ts'

const CLUSTER_ID = '5f1c09ab-0000'
const VERSION = 7

// An ETag has the first part of the cluster id, and the version of the key. A bare ETag has only the version.
const FULL = '"5f1c09ab-7"'
const BARE = '"7"'
const OF_OTHER_VERSION = '"5f1c09ab-8"'
const OF_OTHER_CLUSTER = '"00000000-7"'

test('a server accepts only the ETag that it writes', () => {
  const etags = new ETags(CLUSTER_ID)
  const all = [BARE, FULL, OF_OTHER_VERSION, OF_OTHER_CLUSTER]
  expect(etags.quoted(VERSION)).toBe(FULL)
  // A read uses `namesVersion`, and a write uses `demandedVersion`.
  expect(all.filter((tag) => etags.namesVersion(tag, VERSION))).toEqual([FULL])
  expect(all.filter((tag) => etags.demandedVersion(tag) === VERSION)).toEqual([FULL])
})

test('an ETag may have a version that was raised to the time in microseconds', () => {
  const etags = new ETags(CLUSTER_ID)
  const version = 1_800_000_000_000_007
  expect(etags.demandedVersion(etags.quoted(version))).toBe(version)
  expect(etags.demandedVersion('"5f1c09ab-9999999999999999"')).toBe(Number.MAX_SAFE_INTEGER)
})
