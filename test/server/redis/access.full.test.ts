/** Tests logins and grants at the Redis listener. Some compare its replies with those of a real Redis. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { type AccessGrant, grantFromText, type Principal } from '../../../protocol/access.ts'
import type { RedisAuthenticator } from '../../../server/redis/access/authenticator.ts'
import { splitInlineCommand } from '../../../server/redis/resp/inline-command.ts'
import { encodeRequest, type RealRedis, RedisWire, startRealRedis } from '../../support/redis-wire.ts'
import { type SoloServer, startSoloServer } from '../../support/solo-server.ts'

type MutablePrincipal = { -readonly [Field in keyof Principal]: Principal[Field] }

const grants = (...texts: string[]) =>
  texts.map(grantFromText).filter((grant): grant is AccessGrant => grant !== null)
const userNamed = (name: string, ...texts: string[]): MutablePrincipal => ({
  name,
  member: false,
  grants: grants(...texts),
})

/** The password of all our users. It is not ASCII, to check that it is read as UTF-8. */
const PASSWORD = 'gehört'
/** The password of ann at the real Redis. In `REQUESTS` it stands for the right password of either server. */
const REDIS_PASSWORD = 'secret-of-ann'
const RATE_LIMITED_PASSWORD = 'many'

// Ann may write below `users/`, unless a test changes that. Bob is an admin. Eve may read below `public/`,
// and write below `eve/`.
let ann: MutablePrincipal
let bob: MutablePrincipal
let notifyChange: (principal: Principal, change: 'grants' | 'gone') => void = () => {}

const access: RedisAuthenticator = {
  initial: null,
  login: async (user, password, remote) => {
    expect(remote).toBe('127.0.0.1')
    if (password === RATE_LIMITED_PASSWORD) return 'busy'
    const found = access.users().find(({ name }) => name === user)
    return found !== undefined && password === PASSWORD ? found : 'refused'
  },
  users: () => [ann, bob, userNamed('default', 'admin:'), userNamed('eve', 'read:public/', 'write:eve/')],
  onChange: (listener) => {
    notifyChange = listener
  },
}

let real: RealRedis
let solo: SoloServer
const open = () => RedisWire.open(solo.listener.port)

async function openAs(user: string): Promise<RedisWire> {
  const wire = await open()
  expect(await wire.ask('AUTH', user, utf8(PASSWORD))).toBe('+OK\r\n')
  return wire
}

/** Encodes a text as UTF-8. `RedisWire` takes one character for each byte. */
const utf8 = (text: string) => Buffer.from(text, 'utf8').toString('latin1')

/** Returns the RESP reply that is a list of these strings. */
const listReply = (...texts: string[]) =>
  `*${texts.length}\r\n${texts.map((text) => `$${text.length}\r\n${text}\r\n`).join('')}`
/** These match the replies that confirm a subscription. */
const SUBSCRIBED = /^\*3\r\n\$9\r\nsubscribe/
const PSUBSCRIBED = /^\*3\r\n\$10\r\npsubscribe/

/** Returns the first of the two elements in a reply to SCAN. */
const scanCursorIn = (reply: string) =>
  /^\*2\r\n\$\d+\r\n(\d+)/.exec(reply)?.[1] ?? expect.fail(`no cursor in ${reply}`)

beforeAll(async () => {
  ann = userNamed('ann', 'write:users/')
  bob = userNamed('bob', 'admin:')
  real = await startRealRedis()
  const realAdmin = await RedisWire.open(real.port)
  expect(await realAdmin.ask(...ANN_ACL_COMMAND.split(/\s+/))).toBe('+OK\r\n')
  realAdmin.close()
  solo = await startSoloServer({ access })
})

beforeEach(() => {
  ann = userNamed('ann', 'write:users/')
})

afterAll(async () => {
  await real?.stop()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** The permissions of the user ann, as a Redis ACL. */
const ANN_ACL_COMMAND = `ACL SETUSER ann on >${REDIS_PASSWORD} resetchannels -@all +@read +@write +@connection +@transaction +@pubsub
  -dbsize -randomkey -flushall -flushdb -client|list -client|kill +acl|whoami +acl|cat +eval ~users/* &users/*`

/** Both servers get these requests in this order, over one connection. */
const REQUESTS = `
GET users/1
AUTH
AUTH ann wrong
AUTH nobody ${REDIS_PASSWORD}
AUTH ann ${REDIS_PASSWORD} more
ACL WHOAMI
HELLO 3
HELLO 3 AUTH ann wrong
NOSUCH thing
GET
AUTH ann ${REDIS_PASSWORD}
ACL WHOAMI
SET users/1 one
GET users/1
GET other
SET other x
MSET users/1 a other b
MGET users/1 other
DEL other
COPY users/1 other
OBJECT ENCODING other
WATCH other
KEYS *
DBSIZE
RANDOMKEY
FLUSHALL
FLUSHDB ASYNC
CONFIG SET maxclients 3
CONFIG RESETSTAT
CLIENT KILL 127.0.0.1:1
CLIENT LIST
CLIENT NO-EVICT on
ACL LIST
ACL USERS
ACL GETUSER ann
ACL SETUSER ann off
ACL DRYRUN ann get users/1
SUBSCRIBE other
PSUBSCRIBE o*
SSUBSCRIBE other
PUBLISH other x
PUBLISH users/news x
SPUBLISH other x
EVAL "return redis.call('publish', 'other', 'x')" 0
EVAL "return redis.call('publish', 'users/news', 'x')" 0
EVAL "return redis.acl_check_cmd('get', 'users/1')" 0
EVAL "return redis.acl_check_cmd('get', 'other')" 0
EVAL "return redis.acl_check_cmd('publish', 'other', 'x')" 0
EVAL "return redis.acl_check_cmd('get')" 0
MULTI
SET users/1 two
SET other x
EXEC
MULTI
SET users/1 three
GET users/1
EXEC
MULTI
CONFIG SET maxclients 3
DISCARD
ACL CAT nosuch
RESET
GET users/1
PING
`

describe('permission errors', () => {
  test('are the same as those of Redis 7 for each request', async () => {
    const realAdmin = await RedisWire.open(real.port)
    // With a password for its default user, Redis requires a login, as our listener does.
    expect(await realAdmin.ask('ACL', 'SETUSER', 'default', '>any-password')).toBe('+OK\r\n')
    const answers = async (port: number, password: string) => {
      const wire = await RedisWire.open(port)
      const replies: string[] = []
      for (const line of REQUESTS.trim().split('\n')) {
        const words = (splitInlineCommand(line) ?? []).map((word) =>
          word === REDIS_PASSWORD ? password : word,
        )
        wire.send(encodeRequest(words))
        replies.push(`${line} -> ${JSON.stringify(await wire.reply())}`)
      }
      wire.close()
      return replies
    }
    expect(await answers(solo.listener.port, utf8(PASSWORD))).toEqual(
      await answers(real.port, REDIS_PASSWORD),
    )
    expect(await realAdmin.ask('ACL', 'SETUSER', 'default', 'nopass')).toBe('+OK\r\n')
    realAdmin.close()
  })

  test('a HELLO with an unknown option does not log in', async () => {
    const wire = await openAs('ann')
    expect(await wire.ask('HELLO', '2', 'AUTH', 'bob', utf8(PASSWORD), 'NOSUCH')).toContain('Syntax error')
    expect(await wire.ask('ACL', 'WHOAMI')).toBe('$3\r\nann\r\n')
    wire.close()
  })

  test('ACL DRYRUN gives the same answers as Redis 7', async () => {
    const wire = await openAs('bob')
    const dryRun = (...words: string[]) => wire.ask('ACL', 'DRYRUN', ...words)
    const realAdmin = await RedisWire.open(real.port)
    const realDryRun = (...words: string[]) => realAdmin.ask('ACL', 'DRYRUN', ...words)
    for (const line of [
      'ann GET users/1',
      'ann GET other',
      'ann CONFIG SET a b',
      'ann SUBSCRIBE other',
      'nobody GET x',
      'ann NOSUCH x',
      'ann GET',
    ])
      expect(await dryRun(...line.split(' ')), line).toBe(await realDryRun(...line.split(' ')))
    wire.close()
    realAdmin.close()
  })

  test('an unauthenticated client may send only small requests', async () => {
    const wire = await open()
    // As in Redis, the limits are 10 arguments and 16,384 bytes for each argument.
    wire.send(Buffer.from('*11\r\n'))
    expect(await wire.reply()).toBe('-ERR Protocol error: unauthenticated multibulk length\r\n')
    const other = await open()
    other.send(Buffer.from('*2\r\n$16385\r\n'))
    expect(await other.reply()).toBe('-ERR Protocol error: unauthenticated bulk length\r\n')
    await Promise.all([wire.untilClosed(), other.untilClosed()])
  })
})

describe('grants for prefixes', () => {
  test('KEYS and SCAN show only the keys that the user may read', async () => {
    const [admin, eve] = await Promise.all([openAs('bob'), openAs('eve')])
    // Eve may read three of these five keys. The hash tag `{k}` puts the keys of MSET into one slot.
    await admin.ask('MSET', '{k}x', '1', 'public/{k}', '2')
    for (const key of ['public/1', 'eve/1', 'other']) await admin.ask('SET', key, 'v')
    expect(await eve.ask('KEYS', '*')).toBe(listReply('eve/1', 'public/1', 'public/{k}'))
    expect(await eve.ask('SCAN', '0', 'COUNT', '100')).toContain('*3\r\n') // a list of three keys
    expect(await eve.ask('GET', 'public/1')).toBe('$1\r\nv\r\n')
    expect(await eve.ask('SET', 'public/1', 'w')).toMatch(/^-NOPERM .*keys/)
    expect(await eve.ask('CLUSTER', 'GETKEYSINSLOT', '0', '10')).toMatch(/^-NOPERM/)
    expect(await admin.ask('DBSIZE')).toMatch(/^:\d/)
    admin.close()
    eve.close()
  })

  test('cursors of SCAN reveal neither the number of other keys, nor the positions of other scans', async () => {
    const [admin, eve] = await Promise.all([openAs('bob'), openAs('eve')])
    for (const key of ['a', 'eve/1', 'eve/2', 'f', 'o', 'public/1', 'z']) await admin.ask('SET', key, 'v')
    // Count the keys in the reply, which are the lines that do not give a length.
    const readableKeyCount = (await eve.ask('KEYS', '*')).match(/\r\n[^$*]/g)?.length ?? 0
    let pages = 0
    let cursor = '0'
    do {
      const page = await eve.ask('SCAN', cursor, 'COUNT', '1')
      pages++
      cursor = scanCursorIn(page)
      if (cursor !== '0') expect(page).toMatch(/\*1\r\n/) // a list of one key
    } while (cursor !== '0')
    // The keys that eve may not read cause no page. Only the last page may be empty.
    expect(readableKeyCount).toBeGreaterThanOrEqual(3)
    expect(pages).toBeGreaterThanOrEqual(readableKeyCount)
    expect(pages).toBeLessThanOrEqual(readableKeyCount + 1)

    const adminCursor = scanCursorIn(await admin.ask('SCAN', '0', 'COUNT', '1'))
    const otherUser = await openAs('ann')
    expect(await otherUser.ask('SCAN', adminCursor)).toBe('-ERR invalid cursor\r\n')

    expect(await admin.ask('INFO', 'keyspace')).toContain('db0:keys=')
    expect(await eve.ask('INFO', 'keyspace')).not.toContain('keys=')
    for (const wire of [admin, eve, otherUser]) wire.close()
  })

  test('PUBSUB shows only the channels that the user may subscribe to', async () => {
    const [admin, eve, subscriber] = await Promise.all([openAs('bob'), openAs('eve'), openAs('bob')])
    await subscriber.ask('SUBSCRIBE', 'merger')
    await subscriber.ask('SUBSCRIBE', 'eve/news')
    await subscriber.ask('SSUBSCRIBE', 'merger')
    await subscriber.ask('PSUBSCRIBE', 'mer*')
    const askAdminAndEve = async (...words: string[]) => ({
      admin: await admin.ask(...words),
      eve: await eve.ask(...words),
    })
    expect(await askAdminAndEve('PUBSUB', 'CHANNELS')).toEqual({
      admin: listReply('merger', 'eve/news'),
      eve: listReply('eve/news'),
    })
    expect(await askAdminAndEve('PUBSUB', 'SHARDCHANNELS')).toEqual({
      admin: listReply('merger'),
      eve: listReply(),
    })
    const countReply = (count: number) => `*2\r\n$6\r\nmerger\r\n:${count}\r\n`
    for (const subcommand of ['NUMSUB', 'SHARDNUMSUB'])
      expect(await askAdminAndEve('PUBSUB', subcommand, 'merger')).toEqual({
        admin: countReply(1),
        eve: countReply(0),
      })
    expect(await askAdminAndEve('PUBSUB', 'NUMPAT')).toEqual({ admin: ':1\r\n', eve: ':0\r\n' })
    for (const wire of [admin, eve, subscriber]) wire.close()
  })

  test('a user may subscribe only to the keyspace events of keys that the user may read', async () => {
    const eve = await openAs('eve')
    const refused = /^-NOPERM .*channels/
    for (const pattern of [
      '*',
      '__key*',
      '_[_]*',
      '__keyspace@0__:*',
      '__keyevent@0__:*',
      '__keyspace@0__:e*',
    ])
      expect(await eve.ask('PSUBSCRIBE', pattern), pattern).toMatch(refused)
    for (const channel of ['__keyevent@0__:set', '__keyspace@0__:other', 'news'])
      expect(await eve.ask('SUBSCRIBE', channel), channel).toMatch(refused)
    expect(await eve.ask('PUBLISH', '__keyspace@0__:eve/1', 'set')).toMatch(refused)
    expect(await eve.ask('PSUBSCRIBE', '__keyspace@0__:eve/*', 'public/*')).toMatch(PSUBSCRIBED)
    eve.close()
  })

  test('the events of a key in another database need the grant for its full name', async () => {
    // The full name of a key in database 1 begins with `redis-db-1/`. Database 0 has no such prefix.
    ann = userNamed('ann', 'read:redis-db-1/users/', 'read:orders/')
    const wire = await openAs('ann')
    for (const channel of ['__keyspace@0__:users/1', '__keyspace@2__:users/1', '__keyspace@1__:orders/1'])
      expect(await wire.ask('SUBSCRIBE', channel), channel).toMatch(/^-NOPERM/)
    expect(await wire.ask('PSUBSCRIBE', '__keyspace@1__:users/*')).toMatch(PSUBSCRIBED)
    wire.close()
  })

  test('ACL lists users in the format of Redis, and refuses to change them', async () => {
    const wire = await openAs('bob')
    expect(await wire.ask('ACL', 'USERS')).toBe(listReply('ann', 'bob', 'default', 'eve'))
    const list = await wire.ask('ACL', 'LIST')
    expect(list).toContain('user ann on ~users/* resetchannels &users/* -@all +@read +@write\r\n')
    expect(list).toContain('user bob on ~* &* +@all\r\n')
    // A real user named `default` has a password, so it must not have the flag `nopass`.
    expect(list).toContain('user default on ~* &* +@all\r\n')
    expect(list).toContain(
      'user eve on ~public/* resetchannels &public/* -@all +@read (~eve/* resetchannels &eve/* -@all +@read +@write)',
    )
    expect(await wire.ask('ACL', 'GETUSER', 'nobody')).toBe('$-1\r\n')
    expect(await wire.ask('ACL', 'GETUSER', 'ann')).toContain('passwords\r\n*0\r\n')
    expect(await wire.ask('ACL', 'SETUSER', 'ann', 'on')).toMatch(/^-ERR users are kept by the coordinators/)
    wire.close()
  })

  test('a connection that logs in as another user gets only the messages that this user may read', async () => {
    const [wire, admin] = await Promise.all([openAs('bob'), openAs('bob')])
    await wire.ask('HELLO', '3')
    await wire.ask('SUBSCRIBE', 'merger')
    // PUBLISH returns the number of receivers.
    expect(await admin.ask('PUBLISH', 'merger', 'x')).toBe(':1\r\n')
    await wire.reply() // the published message
    expect(await wire.ask('AUTH', 'eve', utf8(PASSWORD))).toBe('+OK\r\n')
    expect(await admin.ask('PUBLISH', 'merger', 'x')).toBe(':0\r\n')
    for (const each of [wire, admin]) each.close()
  })

  test('a login beyond the rate limit is told that it was not checked', async () => {
    const wire = await open()
    expect(await wire.ask('AUTH', 'ann', RATE_LIMITED_PASSWORD)).toMatch(/^-ERR this login was not checked/)
    expect(await wire.ask('GET', 'x')).toBe('-NOAUTH Authentication required.\r\n')
    wire.close()
  })
})

describe('changes reach open connections', () => {
  test('a revoked grant fails an open transaction and later writes', async () => {
    const wire = await openAs('ann')
    expect(await wire.ask('SET', 'users/2', 'x')).toBe('+OK\r\n')
    await wire.ask('MULTI')
    await wire.ask('SET', 'users/2', 'y')
    ann.grants = grants('read:users/')
    notifyChange(ann, 'grants')
    expect(await wire.ask('EXEC')).toMatch(/^-NOPERM ACLs rules changed between/)
    expect(await wire.ask('SET', 'users/2', 'y')).toMatch(/^-NOPERM .*'set' command/)
    expect(await wire.ask('GET', 'users/2')).toBe('$1\r\nx\r\n')
    wire.close()
  })

  test('a connection is closed if its subscription is no longer granted, or if its user is removed', async () => {
    const [subscriber, other] = await Promise.all([openAs('ann'), openAs('ann')])
    await subscriber.ask('SUBSCRIBE', 'users/news')
    ann.grants = grants('read:elsewhere/')
    notifyChange(ann, 'grants')
    await subscriber.untilClosed()
    expect(await other.ask('PING')).toBe('+PONG\r\n')
    notifyChange(ann, 'gone')
    await other.untilClosed()
  })
})

test('CLIENT TRACKING reports only keys that the user may read, and only to that user', async () => {
  const [reader, writer] = [await openAs('ann'), await openAs('bob')]
  await reader.ask('HELLO', '3')
  const id = /\d+/.exec(await writer.ask('CLIENT', 'ID'))?.[0] ?? ''
  // To ann, the connection of another user does not exist.
  expect(await reader.ask('CLIENT', 'TRACKING', 'ON', 'REDIRECT', id)).toMatch(/does not exist/)
  expect(await reader.ask('CLIENT', 'TRACKING', 'ON', 'BCAST')).toBe('+OK\r\n')
  await writer.ask('SET', 'secret', '1')
  await writer.ask('SET', 'users/1', '1')
  expect(await reader.reply()).toBe(`>2\r\n$10\r\ninvalidate\r\n${listReply('users/1')}`)
  reader.close()
  writer.close()
})

test('a client that tracks with BCAST is told to flush its cache when its rights change', async () => {
  // An invalidation with null in place of the keys means all keys.
  const flush = '>2\r\n$10\r\ninvalidate\r\n_\r\n'
  const reader = await openAs('ann')
  await reader.ask('HELLO', '3')
  expect(await reader.ask('CLIENT', 'TRACKING', 'ON', 'BCAST')).toBe('+OK\r\n')
  ann.grants = grants('read:elsewhere/')
  notifyChange(ann, 'grants')

  expect(await reader.reply()).toBe(flush)
  expect(await reader.ask('PING')).toBe('+PONG\r\n')

  // A login as another user changes the rights, too. The flush arrives before the reply.
  expect(await reader.ask('AUTH', 'eve', utf8(PASSWORD))).toBe(flush)
  reader.close()
})

test('a user who may read only some keys can cache them with RESP2, too', async () => {
  const [reader, subscriber, writer] = [await openAs('ann'), await openAs('ann'), await openAs('bob')]
  // The slice takes the number out of the reply `:<id>` with its line end.
  const id = (await subscriber.ask('CLIENT', 'ID')).slice(1, -2)
  expect(await subscriber.ask('SUBSCRIBE', '__redis__:invalidate')).toMatch(SUBSCRIBED)
  expect(await reader.ask('PUBLISH', '__redis__:invalidate', 'users/7')).toMatch(/NOPERM/)
  expect(await reader.ask('CLIENT', 'TRACKING', 'ON', 'BCAST', 'REDIRECT', id)).toBe('+OK\r\n')
  await writer.ask('SET', 'secret/7', '1')
  await writer.ask('SET', 'users/7', '1')
  expect(await subscriber.reply()).toContain(`invalidate\r\n${listReply('users/7')}`)
  for (const wire of [reader, subscriber, writer]) wire.close()
})
