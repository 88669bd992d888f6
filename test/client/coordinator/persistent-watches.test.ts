import { afterEach, beforeEach, expect, test } from 'vitest'
import type { CoordinatorClient, WatchEvent } from '../../../client/coordinator/api.ts'
import { coordinator } from '../../../client/coordinator/client.ts'
import { WATCH_EVENT_TYPES } from '../../../protocol/zookeeper/ops.ts'
import { useCountedTime } from '../../support/counted-time.ts'
import { type FakeConnection, FakeMember } from './fake-member.ts'

useCountedTime()

/** ZooKeeper reserves this xid for setting watches again. */
const SET_WATCHES_XID = -8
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

/** Adds a persistent watch, which the member confirms at zxid 9. Returns the function that stops it. */
async function addWatch(connection: FakeConnection, path: string, { recursive = false } = {}) {
  const added = client.addWatch(path, recordEvent, { recursive })
  const { xid, request } = await connection.next('addWatch')
  expect(request).toMatchObject({
    path: path === '/' ? '/app' : `/app${path}`,
    mode: recursive ? MODE.recursive : MODE.persistent,
  })
  connection.reply(xid, 9, { type: 'addWatch', err: 0 })
  return added
}

test('a persistent watch calls each callback once for every event', async () => {
  const connection = await member.accept()
  await addWatch(connection, '/p')
  await addWatch(connection, '/', { recursive: true })
  await addWatch(connection, '/p', { recursive: true })
  const { created, childrenChanged, dataChanged } = WATCH_EVENT_TYPES
  for (const type of [created, dataChanged]) connection.notify(type, '/app/p')
  connection.notify(created, '/app/p/below')
  // Apache ZooKeeper would not send this event for a recursive watch.
  connection.notify(childrenChanged, '/app/p')
  connection.notify(created, '/app/pp')
  await expect
    .poll(() => events)
    .toEqual([
      'created /p',
      'created /p',
      'created /p', // once for each of the three watches
      'data-changed /p',
      'data-changed /p',
      'data-changed /p',
      'created /p/below',
      'created /p/below', // the two recursive watches
      'children-changed /p', // the watch that is not recursive
      'created /pp', // the recursive watch of the root
    ])
})

test('a persistent watch is set again on each new connection, until it is stopped', async () => {
  const one = await member.accept()
  const stop = await addWatch(one, '/p')
  const stopRecursive = await addWatch(one, '/q', { recursive: true })

  one.destroy()
  const two = await member.accept()
  const { xid, request } = await two.next('setWatches2')
  expect(xid).toBe(SET_WATCHES_XID)
  expect(request).toMatchObject({
    relativeZxid: 9,
    data: [],
    persistent: ['/app/p'],
    persistentRecursive: ['/app/q'],
  })
  two.reply(SET_WATCHES_XID, 9, { type: 'setWatches2' })
  two.notify(WATCH_EVENT_TYPES.created, '/app/q/n')
  await expect.poll(() => events).toEqual(['created /q/n'])

  stop()
  stop() // A second call sends nothing.
  expect((await two.next('removeWatches')).request).toMatchObject({
    path: '/app/p',
    watcherType: WATCHER_TYPE.persistent,
  })
  stopRecursive()
  expect((await two.next('removeWatches')).request).toMatchObject({
    path: '/app/q',
    watcherType: WATCHER_TYPE.recursive,
  })
  two.notify(WATCH_EVENT_TYPES.created, '/app/q/n')

  two.destroy()
  const three = await member.accept()
  const synced = client.sync('/')
  // All watches were removed, so the client registers none on the new connection. Its first request is the
  // sync.
  three.reply((await three.next('sync')).xid, 9, { type: 'sync', path: '/app' })
  await synced
  expect(events).toEqual(['created /q/n']) // the event after the stop was not delivered
})

test('addWatch fails with UNIMPLEMENTED if the member has no persistent watches', async () => {
  const connection = await member.accept()
  const added = client.addWatch('/p', recordEvent)
  connection.fail((await connection.next('addWatch')).xid, 9, 'Unimplemented')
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
  connection.reply(xid, 9, { type: 'addWatch', err: 0 })
  expect((await connection.next('removeWatches')).request).toMatchObject({ path: '/app/p' })
})
