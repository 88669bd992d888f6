/**
 * Tests what the scenarios do not show about damaged rows, such as how the head deletes expired keys.
 *
 * The commands are those of the scenario files:
 * - `cluster n1 + n2` starts the member n1 and the spare n2. With `retainedBytesMax=1`, members keep no old
 *   entries, so a joiner needs a snapshot.
 * - `config ...` publishes a configuration, `tell` delivers it, and `settle` delivers all messages.
 * - `tick MS` lets time pass, and `as NAME` names a request.
 * - `damage-row n1 item a` corrupts the row of the key `a` at n1, and `damage-row n1 expiry a` corrupts its
 *   row in the index of expiries. The replica notices that only when it reads the row.
 *
 * In the output, `{a=-}` is an entry that deletes `a`, and `42@` is a value, followed by its version.
 */
import { expect, test } from 'vitest'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { step } from '../../chain/step.ts'
import { ScenarioWorld } from '../support/scenario-world.ts'
import { DAMAGE_STORIES } from './damage-stories.ts'

function run(world: ScenarioWorld, ...commands: string[]): string {
  return commands.map((command) => world.run(command)).join('\n')
}

test('the only member deletes its other expired keys, and keeps the damaged one', () => {
  const world = new ScenarioWorld()
  run(world, 'cluster n1', ...['a', 'b', 'c'].map((key) => `write n1 put ${key} 1 ttl=50`), 'settle')
  expect(run(world, 'damage-row n1 item b', 'tick 100')).toContain('{a=- c=-}')
})

test('a damaged index of expiries stops neither the writes nor the expiry of a key that is read', () => {
  const world = new ScenarioWorld()
  run(world, 'cluster n1', 'write n1 put a 1 ttl=50', 'settle', 'damage-row n1 expiry a')
  expect(run(world, 'tick 100', 'tick 100').trim()).toBe(
    'n1 is damaged: a row fails its checksum\nn1 reports member epoch=1 damaged',
  )
  const transcript = run(world, 'read n1 a as read', 'write n1 put b 2 as write', 'settle')
  expect(transcript).toContain('answers write written')
  expect(transcript).toContain('answers read [none]')
})

test('a head that another member can replace deletes nothing by itself once it is damaged', () => {
  const world = new ScenarioWorld()
  run(world, 'cluster n1 n2', 'write n1 put a 1', 'write n1 put b 1 ttl=50', 'settle')
  run(world, 'damage-store n1')
  expect(run(world, 'tick 100 n1')).not.toContain('persist')

  // A healthy head deletes the expired key at that tick.
  const healthy = new ScenarioWorld()
  run(healthy, 'cluster n1 n2', 'write n1 put a 1', 'write n1 put b 1 ttl=50', 'settle')
  expect(run(healthy, 'tick 100 n1')).toMatch(/persist.*\{b=-\}/)
})

test.each([
  'read n2 a eventual',
  'read n2 a age=1000',
  'read n2 a for=ann/7', // a read whose answer the client wants to cache
  'scan n2 *',
  'scan n2 * eventual',
])('%s is sent elsewhere if it reads a damaged row', (read) => {
  const world = new ScenarioWorld()
  run(world, 'cluster n1 n2', 'write n1 put a 1', 'settle', 'damage-row n2 item a')
  expect(run(world, `${read} as read`)).toContain('n2 answers read NOT_SERVING')
})

test('a put that keeps the expiry is refused for a damaged key, because that expiry is unknown', () => {
  const world = new ScenarioWorld()
  run(world, 'cluster n1', 'write n1 put a 1 ttl=5000', 'settle', 'damage-row n1 item a')
  expect(run(world, 'write n1 put a 2 keep-ttl as put')).toContain('answers put DAMAGED')
})

test('a write that a damaged row has stopped is applied exactly once by the next head', () => {
  const world = new ScenarioWorld()
  run(world, 'cluster n1 n2', 'write n1 open-session', 'write n1 put a 41', 'settle', 'damage-row n1 item a')
  // `from 1/1/1` gives each attempt the same session and request number, so the later ones are retries.
  const increment = (at: string) => `write ${at} increment a 1 from 1/1/1`
  expect(run(world, increment('n1'))).toContain('NOT_SERVING')
  run(world, 'config n2', 'tell', increment('n2'), 'settle', increment('n2'), 'settle')
  expect(run(world, 'read n2 a')).toContain('42@')
})

test('a joiner whose store drops the rows of every snapshot reports damage, and then stops asking', () => {
  const world = new ScenarioWorld({
    core: (options) => {
      if (options.self === 'n2') options.store.putSnapshotItem = () => {}
      const replica = createReplica(options)
      return { replica, step: (event, out) => step(replica, event, out) }
    },
  })
  run(world, 'cluster n1 + n2 retainedBytesMax=1', 'write n1 put a 1', 'write n1 put b 2', 'settle')
  const transcript = run(world, 'config n1 joining n2', 'tell', 'settle', 'tick 100', 'settle')
  expect(transcript).toContain('n2 reports failed epoch=2 damaged')
  // The joiner never reports a complete copy, and its sender is not blamed.
  expect(transcript).not.toMatch(/synced|n1 reports .* damaged/)
  expect(run(world, 'tick 100', 'settle', 'tick 100')).not.toContain('link-request')
})

/** Starts a chain with the keys a, b and c. `finish-upgrade` lets it repair single rows. */
function chainWithRowRepair(cluster: string): ScenarioWorld {
  const world = new ScenarioWorld()
  run(
    world,
    cluster,
    'finish-upgrade',
    'tell',
    ...['a', 'b', 'c'].map((key) => `write n1 put ${key} 1`),
    'settle',
  )
  return world
}

test('a store with too many damaged rows is reported as damaged as a whole', () => {
  const world = chainWithRowRepair('cluster n1 n2 damagedRowsMax=2')
  // `meet-row` makes the store read the row, so that it notices the damage.
  const damageAndRead = (key: string) =>
    run(world, `damage-row n2 item ${key}`, `meet-row n2 ${key}`, 'settle')
  expect(damageAndRead('a') + damageAndRead('b')).not.toContain('is damaged')
  expect(damageAndRead('c')).toContain('n2 is damaged: more than 2 rows')
})

test('a key that was damaged when it expired is deleted after its repair', () => {
  const world = chainWithRowRepair('cluster n1 n2')
  run(world, 'write n1 put d 1 ttl=50', 'settle', 'damage-row n1 item d', 'tick 100', 'settle')
  expect(run(world, 'tick 100')).toContain('{d=-}')
})

test('a scrub repairs each row that has a healthy copy, and skips a row that is damaged at every member', () => {
  const world = chainWithRowRepair('cluster n1 n2 n3')
  run(world, 'damage-row n1 item a', 'damage-row n2 item c', 'order-scrub')
  run(world, ...['n1', 'n2', 'n3'].map((member) => `damage-row ${member} item b`))
  let transcript = ''
  for (let round = 0; round < 12; round++) transcript += `${run(world, 'tick 300', 'settle')}\n`
  expect(transcript.match(/n\d has a repaired row: \w/g)).toEqual([
    'n1 has a repaired row: a',
    'n2 has a repaired row: c',
  ])
  // The empty list means that the scrub has found no differences between the members.
  expect(transcript).toMatch(/scrub-ended epoch=2 \[\]/)
  expect(transcript).not.toContain('is damaged')
})

test('a join continues once the sender of the snapshot has repaired a damaged row', () => {
  const world = chainWithRowRepair('cluster n1 n2 + n3 retainedBytesMax=1')
  const transcript = run(world, 'damage-row n2 item b', 'config n1 n2 joining n3', 'tell', 'settle')
  expect(transcript).toMatch(/n2 has a repaired row: b[\s\S]*n3 reports synced/)
})

// The store asserts DamageStaysLocal and RepairMatchesLog while these stories run.
test.each(Object.entries(DAMAGE_STORIES))('%s', (_, story) => story())
