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
const parts = (word: string) => ({ a: word, b: word })
const expectedText = (word: string) => `a=${word} b=${word}`

/**
 * Wraps the reader's client. Before its request number `position`, the wrapper runs `interruption`, and waits
 * until the reader's coordinator has those changes.
 */
function interruptedReader(position: number, interruption: () => Promise<void>): CoordinatorClient {
  let count = 0
  const counted = async <Result>(request: () => Promise<Result>): Promise<Result> => {
    const isDue = count === position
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
  const steps = (path: string, word: string): (() => Promise<unknown>)[] => [
    () => writer.delete(`${path}/ready`),
    () => writer.setData(`${path}/a`, word),
    () => writer.setData(`${path}/b`, word),
    () => writer.create(`${path}/ready`, null),
  ]

  test('the reader sees the old configuration, the new one or none, in every interleaving with the writer', async () => {
    const seen = { old: 0, new: 0, nothing: 0 }
    // The reader makes four requests: it checks `ready`, lists the children, reads `a`, and reads `b`. The
    // writer runs `first` of its steps before the reader starts. It continues up to step `last` just before
    // the reader's request number `position`.
    const interleaving = async (position: number, first: number, last: number) => {
      const path = `/ready/${position}-${first}-${last}`
      await publishWithReady(writer, path, parts('old'))
      const writerSteps = steps(path, 'new')
      for (const step of writerSteps.slice(0, first)) await step()
      await reader.sync()
      const client = interruptedReader(position, async () => {
        for (const step of writerSteps.slice(first, last)) await step()
      })
      const found = await tryReadWithReady(client, path)
      const text = found === null ? null : configurationText(found)
      expect([null, expectedText('old'), expectedText('new')], `${path}: torn`).toContain(text)
      if (text === null) seen.nothing++
      else if (text === expectedText('old')) seen.old++
      else seen.new++
    }

    const all: Promise<void>[] = []
    for (let position = 0; position < 4; position++)
      for (let first = 0; first <= 4; first++)
        for (let last = first; last <= 4; last++) all.push(interleaving(position, first, last))
    await Promise.all(all)
    for (const [outcome, count] of Object.entries(seen)) expect(count, outcome).toBeGreaterThan(0)
  })
})

describe('a configuration that is published in one transaction', () => {
  test('the reader sees the old configuration or the new one, in every interleaving with the writer', async () => {
    // The reader makes five requests: for the parent, its children, `a`, `b`, and the parent again.
    for (let position = 0; position < 5; position++) {
      const path = `/once/${position}`
      await publishAtOnce(writer, path, parts('old'))
      await reader.sync()
      const client = interruptedReader(position, () => publishAtOnce(writer, path, parts('new')))
      expect([expectedText('old'), expectedText('new')]).toContain(
        configurationText(await readAtOnce(client, path)),
      )
      expect(configurationText(await readAtOnce(reader, path))).toBe(expectedText('new'))
    }
  })

  test('two writers take effect one after the other, and parts that are no longer named are deleted', async () => {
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

// This test kills the leader, so it must run last. The clients of the tests above know only one coordinator
// each, and could not move to another.
test('a waiting reader gets the next whole configuration, although the leader dies', async () => {
  await publishWithReady(writer, '/service', parts('one'))
  const watcher = world.client()
  const seen: string[] = []
  const stop = watchConfiguration(watcher, '/service', (configuration) =>
    seen.push(configurationText(configuration)),
  )
  await eventually('the watcher has the first configuration', () => seen.includes(expectedText('one')))

  // A writer has changed only one of the two parts when a reader begins to wait, and the leader dies.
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
