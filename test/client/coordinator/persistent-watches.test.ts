/**
 * Tests persistent watches against a fake member of an ensemble. The client has the chroot `/app`, so the
 * member sees `/app/p` where the application sees `/p`.
 */
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { CoordinatorClient, WatchEvent } from '../../../client/coordinator/api.ts'
import { coordinator } from '../../../client/coordinator/client.ts'
import { WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { type FakeConnection, FakeMember } from './fake-member.ts'

useCountedTime()

/** ZooKeeper reserves this xid for setting watches again. */
const SET_WATCHES_XID = -8
/** The zxid in every reply of the member. */
const ZXID = 9
/** ZooKeeper's codes for the mode of `addWatch`, and for the watcher type of `removeWatches`. */
const MODE = { persistent: 0, recursive: 1 }
const WATCHER_TYPE = { persistent: 4, recursive: 5 }

let member: FakeMember
let client: CoordinatorClient
let events: string[]
const recordEvent = ({ type, path }: WatchEvent) => events.push(`${type} ${path}`)

beforeEach(async () => {
  events = []
  member = await FakeMember.listen()
  client = coordinator({ servers: `${member.address}/app`, sessionTimeoutMs: 4_000 })
})
afterEach(async () => {
  await member.close()
  await client.close()
})

/** Adds a persistent watch, which the member confirms. Returns the function that stops it. */
async function addWatch(connection: FakeConnection, path: string, { recursive = false } = {}) {
  const added = client.addWatch(path, recordEvent, { recursive })
  const { xid, request } = await connection.next('addWatch')
  expect(request).toMatchObject({
    path: path === '/' ? '/app' : `/app${path}`,
    mode: recursive ? MODE.recursive : MODE.persistent,
  })
  connection.reply(xid, ZXID, { type: 'addWatch', err: 0 })
  return added
}

test('each persistent watch calls its callback once for every event that it covers', async () => {
  const connection = await member.accept()
  // The three watches share one callback, so an event is recorded once for each watch that covers it.
  await addWatch(connection, '/p')
  await addWatch(connection, '/', { recursive: true })
  await addWatch(connection, '/p', { recursive: true })
  const { created, childrenChanged, dataChanged } = WATCH_EVENT_TYPES
  for (const type of [created, dataChanged]) connection.notify(type, '/app/p')
  connection.notify(created, '/app/p/below')
  connection.notify(childrenChanged, '/app/p')
  connection.notify(created, '/app/pp')
  const times = (count: number, event: string) => new Array<string>(count).fill(event)
  await expect
    .poll(() => events)
    .toEqual([
      ...times(3, 'created /p'),
      ...times(3, 'data-changed /p'),
      ...times(2, 'created /p/below'), // only the two recursive watches
      'children-changed /p', // as in Apache ZooKeeper, a recursive watch does not get this type of event
      'created /pp', // only the watch of the root, because /pp is not below /p
    ])
})

test('a persistent watch is set again on each new connection, until it is stopped', async () => {
  const firstConnection = await member.accept()
  const stop = await addWatch(firstConnection, '/p')
  const stopRecursive = await addWatch(firstConnection, '/q', { recursive: true })

  firstConnection.destroy()
  const secondConnection = await member.accept()
  const { xid, request } = await secondConnection.next('setWatches2')
  expect(xid).toBe(SET_WATCHES_XID)
  expect(request).toMatchObject({
    relativeZxid: ZXID,
    data: [],
    persistent: ['/app/p'],
    persistentRecursive: ['/app/q'],
  })
  secondConnection.reply(SET_WATCHES_XID, ZXID, { type: 'setWatches2' })
  secondConnection.notify(WATCH_EVENT_TYPES.created, '/app/q/n')
  await expect.poll(() => events).toEqual(['created /q/n'])

  stop()
  stop() // A second call sends nothing.
  expect((await secondConnection.next('removeWatches')).request).toMatchObject({
    path: '/app/p',
    watcherType: WATCHER_TYPE.persistent,
  })
  stopRecursive()
  expect((await secondConnection.next('removeWatches')).request).toMatchObject({
    path: '/app/q',
    watcherType: WATCHER_TYPE.recursive,
  })
  secondConnection.notify(WATCH_EVENT_TYPES.created, '/app/q/n')

  secondConnection.destroy()
  const thirdConnection = await member.accept()
  const synced = client.sync('/')
  // All watches were removed, so the client registers none on the new connection. Its first request is the
  // sync.
  thirdConnection.reply((await thirdConnection.next('sync')).xid, ZXID, { type: 'sync', path: '/app' })
  await synced
  expect(events).toEqual(['created /q/n']) // the event after the stop was not delivered
})

test('addWatch fails with UNIMPLEMENTED if the member has no persistent watches', async () => {
  const connection = await member.accept()
  const added = client.addWatch('/p', recordEvent)
  connection.fail((await connection.next('addWatch')).xid, ZXID, 'Unimplemented')
  await expect(added).rejects.toMatchObject({
    code: 'UNIMPLEMENTED',
    message: expect.stringContaining('addWatch /p'),
  })
})

test('a persistent watch is removed at the member if its call is aborted before the reply', async () => {
  const connection = await member.accept()
  const controller = new AbortController()
  const added = client.addWatch('/p', recordEvent, { signal: controller.signal })
  const { xid } = await connection.next('addWatch')
  controller.abort()
  await expect(added).rejects.toMatchObject({ name: 'AbortError', code: 'ABORTED', outcome: 'indefinite' })
  connection.reply(xid, ZXID, { type: 'addWatch', err: 0 })
  expect((await connection.next('removeWatches')).request).toMatchObject({ path: '/app/p' })
})
