import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../../../protocol/access.ts'
import { type HttpListener, openHttpListener } from '../../../runtime/http/listener.ts'
import type { LoginAttempt } from '../../../runtime/security/logins.ts'
import { buildBasicAuthHeader, buildClusterMemberAuthHeader } from '../../../transport/basic-authorization.ts'

/** The fake login check below treats a login with this password as over the rate limit. */
const RATE_LIMITED_PASSWORD = 'many'
const MEMBER_PASSWORD = 'derived'
/** The colon also separates name and password in the header, and the last letter is not ASCII. */
const ANNS_PASSWORD = 'sec:ret ü'
const ANN: Principal = { name: 'ann', member: false, grants: [] }
const loginAttempts: LoginAttempt[] = []
let areUsersLoaded = true
let listener: HttpListener

beforeAll(async () => {
  listener = await openHttpListener({
    host: '127.0.0.1',
    port: 0,
    status: () => ({ all: 'well' }),
    unhealthy: () => null,
    unready: () => null,
    metrics: { contentType: 'text/plain', text: async () => 'up 1\n' },
    routes: { '/backup': (_, response) => void response.end('the backup') },
    logins: {
      users: { find: () => null, isComplete: () => areUsersLoaded },
      check: async (attempt) => {
        loginAttempts.push(attempt)
        if (!areUsersLoaded || attempt.password === RATE_LIMITED_PASSWORD) return 'busy'
        if (attempt.name === CLUSTER_MEMBER_PRINCIPAL.name)
          return attempt.password === MEMBER_PASSWORD ? CLUSTER_MEMBER_PRINCIPAL : 'refused'
        return attempt.password === ANNS_PASSWORD ? ANN : 'refused'
      },
    },
  })
})

beforeEach(() => {
  loginAttempts.length = 0
})

afterAll(() => listener.close())

const get = async (path: string, authorization?: string) => {
  const headers = authorization === undefined ? {} : { authorization }
  return fetch(`http://127.0.0.1:${listener.port}${path}`, { headers })
}
const asAnn = buildBasicAuthHeader({ user: 'ann', password: ANNS_PASSWORD })

test('the health checks and the answer to an unknown path need no login', async () => {
  for (const path of ['/healthz', '/readyz', '/syncedz']) expect((await get(path)).status).toBe(200)
  expect((await get('/nothing')).status).toBe(404)
  expect(loginAttempts).toEqual([])
})

test('metrics and status need a login', async () => {
  for (const path of ['/metrics', '/status']) {
    expect((await get(path, asAnn)).status).toBe(200)
    const refused = await get(path)
    expect(refused.status).toBe(401)
    expect(refused.headers.get('www-authenticate')).toBe('Basic realm="catenary", charset="UTF-8"')
  }
  expect(loginAttempts.at(-1)).toEqual({
    hasLeft: expect.any(Function),
    name: 'ann',
    password: ANNS_PASSWORD,
    remote: '127.0.0.1',
    listener: 'http',
  })
})

test('a backup is refused to a user without grants, and served to a member of the cluster', async () => {
  expect((await get('/backup')).status).toBe(401)
  expect((await get('/backup', asAnn)).status).toBe(403)
  const backup = await get('/backup', buildClusterMemberAuthHeader({ httpPassword: MEMBER_PASSWORD }))
  expect(await backup.text()).toBe('the backup')
})

test('a malformed or wrong login gets 401', async () => {
  for (const header of [
    '',
    'Basic',
    'Basic !',
    `Basic ${btoa('ann')}`,
    'Bearer x',
    buildBasicAuthHeader({ user: 'ann', password: '' }),
  ])
    expect((await get('/status', header)).status, header).toBe(401)
})

test('a login over the rate limit gets 429', async () => {
  const busy = await get('/status', buildBasicAuthHeader({ user: 'ann', password: RATE_LIMITED_PASSWORD }))
  expect(busy.status).toBe(429)
  expect(busy.headers.get('retry-after')).toBe('1')
})

test('a login gets 503 until the users are loaded', async () => {
  areUsersLoaded = false
  onTestFinished(() => {
    areUsersLoaded = true
  })
  const early = await get('/status', asAnn)
  expect(early.status).toBe(503)
  expect(early.headers.get('retry-after')).toBe('1')
})
