import { afterEach, beforeEach, expect, test } from 'vitest'
import { type CoordinatorClient, coordinator } from '../../client/coordinator/client.ts'
import { ClusterLibraries } from '../../runtime/doors/redis/cluster-libraries.ts'
import {
  findFunction,
  knownLibraries,
  learnLibraries,
  libraryOf,
} from '../../runtime/doors/redis/libraries.ts'
import { TinyCoordinator } from '../runtime/manager/tiny-coordinator.ts'

const ZNODE = '/catenary/functions'

let zk: TinyCoordinator
const clients: CoordinatorClient[] = []
const complaints: string[] = []
const log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: (...all: unknown[]) => complaints.push(String(all)),
}

beforeEach(async () => {
  zk = new TinyCoordinator()
  await zk.start()
  await open().ensurePath('/catenary')
})
afterEach(async () => {
  for (const client of clients.splice(0)) await client.close()
  await zk.stop()
  learnLibraries(new Map())
})

function open(): CoordinatorClient {
  const client = coordinator({ servers: zk.address })
  clients.push(client)
  return client
}

function keeper(): ClusterLibraries {
  const libraries = new ClusterLibraries(log)
  libraries.follow(open())
  return libraries
}

const libraryWith = (name: string, code = `redis.register_function('${name}', function() end)`) =>
  libraryOf(`#!lua name=lib_${name}\n${code}`)

test('what several servers load at the same time is all kept, and a server that starts later knows it', async () => {
  const servers = [keeper(), keeper(), keeper()]
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  const load = (name: string, i: number) =>
    servers[i % 3]?.change((libraries) => void libraries.set(name, libraryWith(name)))
  await Promise.all(names.map(load))
  for (const server of servers) server.follow(open())
  // All these servers are one process here, which forgets everything now.
  learnLibraries(new Map())
  keeper()
  await expect.poll(() => knownLibraries().size).toBe(6)
  expect(names.map(findFunction)).not.toContain(null)
})

test.each(['read', 'write'])('a change goes on if the session is replaced before its %s', async (step) => {
  const server = new ClusterLibraries(log)
  const old = open()
  server.follow(old)
  const replace = () => {
    server.follow(open())
    void old.close()
  }
  const changed = server.change((libraries) => {
    if (step === 'write') replace()
    libraries.set('lib_a', libraryWith('a'))
  })
  if (step === 'read') replace() // the old session has not connected yet, so the read is still unsent
  await changed
  expect(Buffer.from((await open().getData(ZNODE)).data).toString()).toContain('lib_a')
})

test('a refused change leaves the libraries as they were', async () => {
  const server = keeper()
  await server.change((libraries) => void libraries.set('lib_a', libraryWith('a')))
  const thief = libraryOf("#!lua name=thief\nredis.register_function('a', function() end)")
  await expect(server.change((libraries) => void libraries.set('thief', thief))).rejects.toThrow(
    'Function a already exists',
  )
  const long = libraryWith('b', `redis.register_function('b', function() end) --${'x'.repeat(600_000)}`)
  await expect(server.change((libraries) => void libraries.set('b', long))).rejects.toThrow('at most')
  expect([...knownLibraries().keys()]).toEqual(['lib_a'])
})

test('a znode that somebody has spoilt changes nothing, and is reported', async () => {
  const server = keeper()
  await server.change((libraries) => void libraries.set('lib_a', libraryWith('a')))
  for (const wrong of ['no json', '{}', '[7]', '["return 1"]']) {
    complaints.length = 0
    await open().setData(ZNODE, wrong)
    await expect.poll(() => complaints.join()).toContain('functions stay as they were')
    expect(findFunction('a')).not.toBeNull()
  }
  await expect(server.change(() => {})).rejects.toThrow('Missing library metadata')
})
