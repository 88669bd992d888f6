/**
 * Generates requests on sorted sets that grow out of their roots, get trees of several levels, and lose so
 * many members at once that the background deletes them.
 */
import type { Rng } from '../../../../workbench/sim/kernel/rng.ts'

/** Makes the requests of one round. The last ones read all that is stored. */
export function largeSortedSetRequests(rng: Rng): string[][] {
  const nameCount = rng.pick([140, 3000])
  const scoreCount = rng.pick([1, 5, 2000])
  // Long common prefixes make the separators long, and so the tree deep.
  const prefix = rng.pick(['', 'p'.repeat(nameCount < 1000 ? 2000 : 100)])
  const key = () => rng.pick(['{t}a', '{t}a', '{t}b'])
  const name = () => prefix + rng.below(nameCount)
  const score = () => `${rng.below(scoreCount) / 2}`
  const rank = () => `${rng.pick([1, -1]) * (rng.scale(1, nameCount) - 1)}`
  const bound = () => rng.pick(['-inf', '+inf', score(), `(${score()}`])
  const nameBound = () => rng.pick(['-', '+', `[${name()}`, `(${name()}`])
  const maybe = (...words: string[]) => (rng.chance(0.5) ? words : [])
  const limit = () => maybe('LIMIT', `${rng.scale(1, nameCount) - 1}`, rng.pick(['-1', '1', '50']))
  const several = (count: number, words: () => string[]) => Array.from({ length: count }, words).flat()
  const add = (count: number) => ['ZADD', key(), ...maybe('CH'), ...several(count, () => [score(), name()])]
  const byScore: (() => string[])[] = [
    () => add(nameCount),
    () => add(rng.scale(1, nameCount)),
    () => ['ZINCRBY', key(), score(), name()],
    () => [rng.pick(['ZREM', 'ZMSCORE']), key(), ...several(rng.scale(1, 200), () => [name()])],
    () => [rng.pick(['ZRANK', 'ZREVRANK']), key(), name()],
    () => [rng.pick(['ZCOUNT', 'ZREMRANGEBYSCORE']), key(), bound(), bound()],
    () => ['ZREMRANGEBYRANK', key(), rank(), rank()],
    () => ['ZRANGE', key(), rank(), rank(), ...maybe('REV'), ...maybe('WITHSCORES')],
    () => ['ZRANGE', key(), bound(), bound(), 'BYSCORE', ...maybe('REV'), ...limit()],
    () => ['ZRANGESTORE', key(), key(), rank(), rank(), ...maybe('REV')],
    () => [rng.pick(['ZPOPMIN', 'ZPOPMAX']), key(), `${rng.scale(1, nameCount)}`],
    () => [rng.pick(['ZUNIONSTORE', 'ZINTERSTORE', 'ZDIFFSTORE']), key(), '2', key(), key()],
    () => ['COPY', '{t}a', '{t}b', 'REPLACE'],
    () => ['ZSCAN', key(), '0', 'COUNT', '100000'],
    () => ['ZRANDMEMBER', key(), '100000'],
  ]
  // Redis defines a range of names only if all scores are equal.
  const byName: (() => string[])[] = [
    () => ['ZRANGE', key(), nameBound(), nameBound(), 'BYLEX', ...maybe('REV'), ...limit()],
    () => [rng.pick(['ZLEXCOUNT', 'ZREMRANGEBYLEX']), key(), nameBound(), nameBound()],
  ]
  const forms = scoreCount === 1 ? [...byScore, ...byName, ...byName, ...byName] : byScore
  return [
    add(nameCount),
    ...Array.from({ length: 30 }, () => rng.pick(forms)()),
    ...['{t}a', '{t}b'].map((each) => ['ZRANGE', each, '0', '-1', 'WITHSCORES']),
  ]
}
