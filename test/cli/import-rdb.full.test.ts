/** Tests migration from Redis and back: `catenary import dump.rdb` and `catenary export --format resp`. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { Crc64 } from '../../server/redis/rdb/crc64.ts'
import { splitInlineCommand } from '../../server/redis/resp/inline-command.ts'
import { encodeRequest, type RealRedis, RedisWire, startRealRedis } from '../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'
import { stateAt } from './redis-state.ts'
import { type Ended, MAIN, startCatenary } from './run-catenary.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-rdb-'))
const file = join(directory, 'dump.rdb')
/**
 * The longest key of a list, and the longest name of a member under a key of three bytes. It is below
 * `KEY_BYTES_MAX`, because the stored key of a member contains both names and a prefix.
 */
const COLLECTION_NAME_BYTES_MAX = 4068
const MEMBERS = Array.from({ length: 2100 }, (_, i) => `member ${i}`)
/**
 * Returns the path of a file in the folder `rdb`. The script in that folder shows how real servers wrote the
 * files.
 */
const fixture = (name: string) => join(import.meta.dirname, 'rdb', name)

let real: RealRedis
let solo: SoloServer
/** The clients of the real Redis and of our server. */
let theirs: Redis
let ours: Redis

beforeAll(async () => {
  real = await startRealRedis({ cluster: false })
  const native = { cluster: 'catenary', onProtocolError: () => {} }
  solo = await startSoloServer({ native, chains: 2, proxies: true })
  theirs = new Redis(real.port)
  ours = new Redis(solo.listener.port)
  await theirs.config('SET', 'repl-diskless-sync-delay', '0')
})

beforeEach(async () => {
  for (const client of [theirs, ours]) await client.flushall()
})

afterAll(async () => {
  theirs?.disconnect()
  ours?.disconnect()
  await real?.stop()
  await solo?.close()
  rmSync(directory, { recursive: true, force: true })
})

const env = () => ({ CATENARY_SERVERS: `127.0.0.1:${solo.server.address?.port}` })
const startImport = (...args: string[]) => startCatenary(['import', ...args], { env: env() })
const runImport = (...args: string[]) => startImport(...args).ended
const importFromStdin = (input: Buffer, ...args: string[]) =>
  startCatenary(['import', '-', ...args], { env: env(), input }).ended

/** Runs lines of the shell, in which `catenary` is the built program. */
function shell(script: string): Promise<Ended> {
  const lines = `catenary() { '${process.execPath}' '${MAIN}' "$@"; }\n${script}`
  return new Promise((resolve) => {
    const options = { cwd: directory, env: { PATH: process.env['PATH'], ...env() } }
    const child = execFile('bash', ['-c', lines], options, (_, stdout, stderr) =>
      resolve({ status: child.exitCode, stdout, stderr }),
    )
  })
}

/** Runs the first block of commands under a heading of docs/using/REDIS.md, against the real Redis. */
function recipe(heading: string): Promise<Ended> {
  const page = readFileSync(new URL('../../docs/using/REDIS.md', import.meta.url), 'utf8')
  const section = page.split(`\n## ${heading}\n`)[1] ?? expect.fail(`there is no heading "${heading}"`)
  const block = /```sh\n(.*?)```/s.exec(section)?.[1] ?? expect.fail(`"${heading}" has no commands`)
  return shell(block.replaceAll(/-h (old|new) -p 6379/g, `-p ${real.port}`))
}

/** Runs `extraCommands` at a server, and then the commands from which all RDB test files were made. */
async function fill(port: number, extraCommands: readonly string[] = []): Promise<void> {
  const wire = await RedisWire.open(port)
  for (const line of [
    ...extraCommands,
    ...readFileSync(fixture('common.txt'), 'latin1').trim().split('\n'),
  ]) {
    wire.send(encodeRequest(splitInlineCommand(line) ?? []))
    expect(await wire.reply(), line).not.toMatch(/^-/)
  }
  wire.close()
}

/** Makes the real Redis save an RDB file, and returns its bytes. */
async function saveRdbFile(): Promise<Buffer> {
  await theirs.save()
  const [, where = ''] = (await theirs.config('GET', 'dir')) as string[]
  return readFileSync(join(where, 'dump.rdb'))
}

const leftOutIn = ({ stderr }: Ended): string[] =>
  Array.from(stderr.matchAll(/^catenary: left out (.*)$/gm), ([, what = '']) => what).sort()

test('the recipes of the docs move every type, database and time of expiry from Redis, and back', async () => {
  await fill(real.port)
  await theirs.hset('hash', ...MEMBERS.flatMap((name) => [name, name]))
  await theirs.rpush('list', ...MEMBERS)
  await theirs.sadd('set', ...MEMBERS)
  await theirs.zadd('zset', ...MEMBERS.flatMap((name, i) => [i / 7, name]))
  await theirs.pexpireat('list', 4_000_000_000_789)
  const state = await stateAt(real.port)
  /** Creates conflicting keys (the same names with other types and expiry times), and one unrelated key. */
  const occupy = async (target: Redis) => {
    await target.set('hash', 'old', 'EX', 1000)
    await target.rpush('list', 'old')
    await target.sadd('string', 'old')
    await target.expire('string', 1000)
    await target.set('other', 'stays')
  }
  // `stateAt` names each key by its database and its name, as in `0 other`.
  const expected = { ...state, '0 other': { type: 'string', expiresAt: -1, contents: ['stays'] } }

  await occupy(ours)
  expect(await recipe('Moving from Redis')).toMatchObject({ status: 0 })
  expect(await stateAt(solo.listener.port)).toEqual(expected)

  await theirs.flushall()
  await ours.del('other')
  await occupy(theirs)
  expect(await recipe('Moving to Redis')).toMatchObject({ status: 0 })
  expect(await stateAt(real.port)).toEqual(expected)
})

describe('import', () => {
  const LEFT_OUT = [
    '"beyond" of database 16: this store has only the databases 0 to 15',
    '"large-expiring" of database 0: fields of a hash cannot expire in this store',
    '"redis-db-1/string" of database 0: this store gives such names to the keys of database 1',
    '"small-expiring" of database 0: fields of a hash cannot expire in this store',
    '"stream" of database 0: this store has no streams',
    'a library of functions: this store has none',
  ]
  const VECTORS = '"vectors" of database 0: its type belongs to a module of Redis'
  const ARRAYS = ['array', 'inserted-array'].map((key) => `"${key}" of database 0: this store has no arrays`)

  test.each([
    ['redis-8.6', [VECTORS]],
    ['redis-8.8', [VECTORS, ...ARRAYS]],
    ['valkey-9.1', []],
  ])('stores a file of %s, and names each item that cannot be stored', async (name, alsoLeftOut) => {
    // The real Redis gets the keys of the file that can be stored, and serves as the expected state.
    await fill(real.port, [
      'HSET small-persisted a 1',
      'HSET large-persisted a 1 b 2 c 3 d 4 e 5',
      'HSET small-expired a 1',
      'HSET large-expired a 1 c 3 d 4 e 5',
      'RPUSH plain-nodes a b c d e "an item in a node of its own" f',
    ])
    const ended = await runImport(fixture(`${name}.rdb`))
    expect(leftOutIn(ended)).toEqual([...LEFT_OUT, ...alsoLeftOut].sort())
    // Four keys of `LEFT_OUT` are in database 0. The other counts are those of the fixture's script.
    expect(ended.stderr).toContain(
      `database 0: 30 to store, 1 expired, ${4 + alsoLeftOut.length} cannot be stored`,
    )
    expect(ended.status).toBe(1)
    expect(await stateAt(solo.listener.port)).toEqual(await stateAt(real.port))
  })

  test.each(['redis-8.8', 'valkey-9.1'])(
    'reads the file of a cluster node of %s from standard input',
    async (name) => {
      expect(await importFromStdin(readFileSync(fixture(`${name}-cluster.rdb`)))).toMatchObject({ status: 0 })
      expect(await ours.get('a')).toBe('1')
      expect(await ours.get('b')).toBe('2')
    },
  )

  test('reads what redis-cli writes into a pipe', async () => {
    await theirs.set('a', '1')
    expect(await shell(`redis-cli -p ${real.port} --rdb - | catenary import -`)).toMatchObject({ status: 0 })
    expect(await ours.get('a')).toBe('1')
  })

  test('--db 1 fills database 1, and leaves database 0 alone', async () => {
    await ours.set('string', 'stays')
    const ended = await runImport(fixture('redis-8.8.rdb'), '--db', '1', '--skip-bad')
    expect(ended).toMatchObject({
      status: 0,
      stderr: expect.stringContaining('database 15: 1 not selected'),
    })
    const state = await stateAt(solo.listener.port)
    // Database 1 of the file has three keys, and the name of one is empty.
    expect(Object.keys(state).sort()).toEqual(['0 string', '1 ', '1 redis-db-2/list', '1 string'])
    expect(state['0 string']?.contents).toEqual(['stays'])
    expect(state['1 string']?.contents).toEqual(['of database 1'])
  })

  test('stores each key that is just within a limit, and no part of one that is beyond it', async () => {
    // Seven keys that begin with `in` are at a limit, and seven with `ex` exceed it by one byte.
    const text = (bytes: number, start = '') => start.padEnd(bytes, 'x')
    for (const [name, excess] of [
      ['in', 0],
      ['ex', 1],
    ] as const) {
      await theirs.set(text(KEY_BYTES_MAX + excess, name), 'v')
      await theirs.set(`${name}0`, text(VALUE_BYTES_MAX + excess))
      await theirs.hset(`${name}1`, 'short', 'v', text(COLLECTION_NAME_BYTES_MAX + excess), 'v')
      await theirs.sadd(`${name}2`, 'short', text(COLLECTION_NAME_BYTES_MAX + excess))
      await theirs.zadd(`${name}3`, 1, 'short', 2, text(COLLECTION_NAME_BYTES_MAX + excess))
      await theirs.rpush(text(COLLECTION_NAME_BYTES_MAX + excess, `${name}4`), 'v')
      await theirs.rpush(`${name}5`, text(VALUE_BYTES_MAX + excess), 'short')
    }
    // Besides the seven `ex` keys, three more are left out: an empty key, a reserved key, and a value that
    // begins with the marker of a collection's root.
    await theirs.set('', 'v')
    await theirs.set('\0catenary\0x', 'v')
    await theirs.set('root', Buffer.from([0, 0xc5, 0xa7, 0x3e, 0x91, 0xd2, 0x6b, 0x0f, 0]))
    await ours.rpush('in5', 'old') // the import has to replace this list

    const ended = await importFromStdin(await saveRdbFile())
    expect(leftOutIn(ended)).toHaveLength(7 + 3)
    expect(ended.stderr).toContain('everything else is stored')
    // Long keys are cut to three letters, so `inx` is the key of `KEY_BYTES_MAX` bytes.
    const keys = (await ours.keys('*')).map((key) => key.slice(0, 3))
    expect(keys.sort()).toEqual(['in0', 'in1', 'in2', 'in3', 'in4', 'in5', 'inx'])
  })

  test('stores nothing of a file whose last key has an unknown type, even though its checksum is right', async () => {
    const bytes = readFileSync(fixture('redis-8.8.rdb'))
    // The file ends with a marker (1 byte) and a checksum (8 bytes). The new key "a" goes before them.
    const [unknownType, keyLength, endMarker] = [99, 1, 0xff]
    const newEnd = Buffer.from([unknownType, keyLength, ...Buffer.from('a'), endMarker])
    const payload = Buffer.concat([bytes.subarray(0, -(1 + 8)), newEnd])
    const ended = await importFromStdin(Buffer.concat([payload, new Crc64().add(payload).bytes]))
    expect(ended).toMatchObject({ status: 1, stderr: expect.stringContaining('nothing was stored: type 99') })
    expect(await stateAt(solo.listener.port)).toEqual({})
  })

  test('refuses an empty dump.rdb, which a failed transfer can leave behind', async () => {
    writeFileSync(file, '')
    expect(await runImport(file)).toMatchObject({ status: 1, stderr: expect.stringContaining('cut off') })
  })

  test('resumes an interrupted import of lists, and neither loses nor repeats an item', async () => {
    const lists = Array.from({ length: 25 }, (_, i) => `list ${i}`)
    for (const list of lists) await theirs.rpush(list, ...MEMBERS)
    writeFileSync(file, await saveRdbFile())

    const running = startImport(file, '--outstanding', '1')
    await vi.waitFor(async () => expect(await ours.dbsize()).toBeGreaterThan(3), { timeout: 60_000 })
    running.interrupt()
    const { status, stderr } = await running.ended
    // 130 is the exit status after SIGINT.
    expect(status).toBe(130)

    // In an RDB file, each key counts as one line.
    const [, nextLine = ''] = /continue with --from-line (\d+)/.exec(stderr) ?? []
    expect(Number(nextLine)).toBeLessThanOrEqual(lists.length)
    expect(await runImport(file, '--from-line', nextLine)).toMatchObject({ status: 0 })
    expect(await ours.dbsize()).toBe(lists.length)
    for (const list of lists) expect(await ours.llen(list)).toBe(MEMBERS.length)
  })
})

describe('export --format resp', () => {
  test('makes redis-cli fail if the export has failed', async () => {
    const ended = await shell(
      `catenary export --format resp --servers 127.0.0.1:1 --timeout 50ms | redis-cli -p ${real.port} --pipe`,
    )
    expect(ended.stdout + ended.stderr).toContain('CATENARY-EXPORT-IS-INCOMPLETE')
    expect(ended.status).toBe(1)
  })

  test('writes the keys of a prefix to a file', async () => {
    await ours.set('a', '1')
    // This is the key CR LF of database 2. Neither it nor its value is plain text.
    await ours.set('redis-db-2/\r\n', Buffer.from([0xff]))
    const ended = await shell('catenary export part.resp --format resp --prefix redis-db-2/')
    expect(ended.status).toBe(0)
    const select = '*2\r\n$6\r\nSELECT\r\n$1\r\n2\r\n'
    const set = '*3\r\n$3\r\nSET\r\n$2\r\n\r\n\r\n$1\r\n\xff\r\n'
    expect(readFileSync(join(directory, 'part.resp'), 'latin1')).toBe(select + set)
  })
})
