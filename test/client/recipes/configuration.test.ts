/** A configuration here is an application's settings, with one znode for each part. It is not a chain's. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { CoordinatorError } from '../../../client/coordinator/errors.ts'
import {
  type Configuration,
  publishAtOnce,
  publishWithReady,
  readAtOnce,
  readWithReady,
  tryReadWithReady,
  watchConfiguration,
} from '../../../client/recipes/configuration.ts'
import { eventually } from '../../coordinator/process/ensemble.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { World } from './world.ts'

useCountedTime()

let world: World
let reader: CoordinatorClient
let writer: CoordinatorClient
beforeAll(async () => {
  world = await World.start()
  // The two clients use different coordinators, so the reader may see an acknowledged write late.
  reader = world.client({ member: 1 })
  writer = world.client({ member: 2 })
})
afterAll(() => world.stop())

const decoder = new TextDecoder()
const configurationText = (configuration: Configuration) =>
  [...configuration].map(([name, data]) => `${name}=${decoder.decode(data)}`).join(' ')
/** Returns a configuration whose parts `a` and `b` both hold this word, so that a mix of two is visible. */
const parts = (word: string) => ({ a: word, b: word })
const expectedText = (word: string) => `a=${word} b=${word}`

/**
 * Wraps the reader's client. Just before the request `requestIndex`, the wrapper runs `interruption`,
 * and waits until the reader's coordinator has those changes.
 */
function interruptedReader(requestIndex: number, interruption: () => Promise<void>): CoordinatorClient {
  let count = 0
  const counted = async <Result>(request: () => Promise<Result>): Promise<Result> => {
    const isDue = count === requestIndex
    count++
    if (isDue) {
      await interruption()
      await reader.sync()
    }
    return request()
  }
  return Object.assign(Object.create(reader) as CoordinatorClient, {
    exists: (...args: Parameters<CoordinatorClient['exists']>) => counted(() => reader.exists(...args)),
    getData: (...args: Parameters<CoordinatorClient['getData']>) => counted(() => reader.getData(...args)),
    getChildren: (...args: Parameters<CoordinatorClient['getChildren']>) =>
      counted(() => reader.getChildren(...args)),
  })
}

describe('ready file (ZooKeeper §2.3)', () => {
  /** The writer's steps as separate functions, so that a read can be placed between any two of them. */
  const WRITER_STEPS: ((path: string) => Promise<unknown>)[] = [
    (path) => writer.delete(`${path}/ready`),
    (path) => writer.setData(`${path}/a`, 'new'),
    (path) => writer.setData(`${path}/b`, 'new'),
    (path) => writer.create(`${path}/ready`, null),
  ]

  test('in every interleaving, the reader sees the old configuration, the new one or none', async () => {
    const seen = { old: 0, new: 0, nothing: 0 }
    const readerRequests = ['check `ready`', 'list the parts', 'read `a`', 'read `b`']
    // The writer has done `stepsAtStart` steps when the reader starts, and `stepsAtRequest` steps when the
    // reader makes its request `requestIndex`.
    const runInterleaving = async (requestIndex: number, stepsAtStart: number, stepsAtRequest: number) => {
      const path = `/ready/${requestIndex}-${stepsAtStart}-${stepsAtRequest}`
      await publishWithReady(writer, path, parts('old'))
      for (const step of WRITER_STEPS.slice(0, stepsAtStart)) await step(path)
      await reader.sync()
      const client = interruptedReader(requestIndex, async () => {
        for (const step of WRITER_STEPS.slice(stepsAtStart, stepsAtRequest)) await step(path)
      })
      const found = await tryReadWithReady(client, path)
      const text = found === null ? null : configurationText(found)
      expect(
        [null, expectedText('old'), expectedText('new')],
        `${path}: old and new parts are mixed`,
      ).toContain(text)
      if (text === null) seen.nothing++
      else if (text === expectedText('old')) seen.old++
      else seen.new++
    }

    const all: Promise<void>[] = []
    for (const requestIndex of readerRequests.keys())
      for (let stepsAtStart = 0; stepsAtStart <= WRITER_STEPS.length; stepsAtStart++)
        for (let stepsAtRequest = stepsAtStart; stepsAtRequest <= WRITER_STEPS.length; stepsAtRequest++)
          all.push(runInterleaving(requestIndex, stepsAtStart, stepsAtRequest))
    await Promise.all(all)
    for (const [outcome, count] of Object.entries(seen)) expect(count, outcome).toBeGreaterThan(0)
  })
})

describe('a configuration that is published in one transaction', () => {
  test('in every interleaving, the reader sees the old configuration or the new one', async () => {
    const readerRequests = ['read the parent', 'list the parts', 'read `a`', 'read `b`', 'reread the parent']
    for (const requestIndex of readerRequests.keys()) {
      const path = `/once/${requestIndex}`
      await publishAtOnce(writer, path, parts('old'))
      await reader.sync()
      const client = interruptedReader(requestIndex, () => publishAtOnce(writer, path, parts('new')))
      expect([expectedText('old'), expectedText('new')]).toContain(
        configurationText(await readAtOnce(client, path)),
      )
      expect(configurationText(await readAtOnce(reader, path))).toBe(expectedText('new'))
    }
  })

  test('two writers take effect one after the other, and parts that they omit are deleted', async () => {
    await publishAtOnce(writer, '/two', { a: '0', b: '0', c: '0' })
    const other = world.client()
    await Promise.all([publishAtOnce(writer, '/two', parts('1')), publishAtOnce(other, '/two', parts('2'))])
    await reader.sync()
    expect([expectedText('1'), expectedText('2')]).toContain(
      configurationText(await readAtOnce(reader, '/two')),
    )
  })
})

test('a watcher gets the configuration although a read of its parts loses the connection', async () => {
  await publishWithReady(writer, '/lost-read', parts('one'))
  const watcher = world.client()
  await watcher.sync()
  const getChildren = vi
    .spyOn(watcher, 'getChildren')
    .mockRejectedValueOnce(new CoordinatorError('CONNECTION_LOSS', 'in a test'))
  const seen: string[] = []
  onTestFinished(watchConfiguration(watcher, '/lost-read', (found) => seen.push(configurationText(found))))
  await eventually('the watcher has the configuration', () => seen.includes(expectedText('one')))
  expect(getChildren.mock.settledResults[0]?.type).toBe('rejected')
})

test('an error of a watcher’s callback becomes an unhandled rejection', async () => {
  await publishWithReady(writer, '/throwing', parts('one'))
  const onRejection = vi.fn()
  process.on('unhandledRejection', onRejection)
  onTestFinished(() => void process.off('unhandledRejection', onRejection))
  // The watcher must not mistake this for a failure of its own read, which it would ignore.
  const error = new CoordinatorError('NO_NODE', 'in a callback')
  const throwError = () => {
    throw error
  }
  onTestFinished(watchConfiguration(writer, '/throwing', throwError))
  await eventually('the rejection is reported', () => onRejection.mock.calls.length > 0)
  expect(onRejection.mock.calls[0]?.[0]).toBe(error)
})

// This test kills the leader, so it must run last. The clients `reader` and `writer` know only one
// coordinator each, and could not move to another.
test('a waiting reader gets the next whole configuration, although the ensemble’s leader dies', async () => {
  await publishWithReady(writer, '/service', parts('one'))
  const watcher = world.client()
  const seen: string[] = []
  const stop = watchConfiguration(watcher, '/service', (configuration) =>
    seen.push(configurationText(configuration)),
  )
  await eventually('the watcher has the first configuration', () => seen.includes(expectedText('one')))

  // `other` has changed only one of the two parts when `lateReader` begins to wait, and the leader dies.
  const other = world.client()
  await other.sync()
  await other.delete('/service/ready')
  await other.setData('/service/a', 'two')
  const lateReader = world.client()
  await lateReader.sync()
  const waiting = readWithReady(lateReader, '/service')
  await world.killLeader()
  await publishWithReady(other, '/service', parts('two'))
  expect(configurationText(await waiting)).toBe(expectedText('two'))
  await eventually('the watcher has the second configuration', () => seen.at(-1) === expectedText('two'))
  expect(new Set(seen)).toEqual(new Set([expectedText('one'), expectedText('two')]))
  stop()
})
