import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../../../protocol/access.ts'
import { type HttpListener, openHttpListener } from '../../../runtime/http/listener.ts'
import type { LoginAttempt } from '../../../runtime/security/logins.ts'
import { buildBasicAuthHeader, buildClusterMemberAuthHeader } from '../../../transport/basic-authorization.ts'

const RATE_LIMITED_PASSWORD = 'many'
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
    routes: { '/backup': (_, response) => void response.end('all of it') },
    logins: {
      users: { find: () => null, isComplete: () => areUsersLoaded },
      check: async (attempt) => {
        loginAttempts.push(attempt)
        if (!areUsersLoaded || attempt.password === RATE_LIMITED_PASSWORD) return 'busy'
        if (attempt.name === CLUSTER_MEMBER_PRINCIPAL.name)
          return attempt.password === 'derived' ? CLUSTER_MEMBER_PRINCIPAL : 'refused'
        return attempt.password === 'ge:heim ü' ? ANN : 'refused'
      },
    },
  })
})

afterAll(() => listener.close())

const get = async (path: string, authorization?: string) => {
  const headers = authorization === undefined ? {} : { authorization }
  return fetch(`http://127.0.0.1:${listener.port}${path}`, { headers })
}
const ann = buildBasicAuthHeader({ user: 'ann', password: 'ge:heim ü' })

test('the health checks need no login', async () => {
  for (const path of ['/healthz', '/readyz', '/syncedz']) expect((await get(path)).status).toBe(200)
  expect((await get('/nothing')).status).toBe(404)
  expect(loginAttempts).toEqual([])
})

test('metrics need a user, and backups need an admin', async () => {
  for (const path of ['/metrics', '/status']) {
    expect((await get(path, ann)).status).toBe(200)
    const refused = await get(path)
    expect(refused.status).toBe(401)
    expect(refused.headers.get('www-authenticate')).toBe('Basic realm="catenary", charset="UTF-8"')
  }
  expect(loginAttempts.at(-1)).toEqual({
    hasLeft: expect.any(Function),
    name: 'ann',
    password: 'ge:heim ü',
    remote: '127.0.0.1',
    listener: 'http',
  })
  expect((await get('/backup')).status).toBe(401)
  expect((await get('/backup', ann)).status).toBe(403)
  const backup = await get('/backup', buildClusterMemberAuthHeader({ httpPassword: 'derived' }))
  expect(await backup.text()).toBe('all of it')
})

test('a malformed or wrong login gets 401, and too many logins get 429', async () => {
  for (const header of [
    '',
    'Basic',
    'Basic !',
    'Basic YW5u',
    'Bearer x',
    buildBasicAuthHeader({ user: 'ann', password: '' }),
  ])
    expect((await get('/status', header)).status, header).toBe(401)
  const busy = await get('/status', buildBasicAuthHeader({ user: 'ann', password: RATE_LIMITED_PASSWORD }))
  expect(busy.status).toBe(429)
  expect(busy.headers.get('retry-after')).toBe('1')
})

test('a login gets 503 until the users are loaded', async () => {
  areUsersLoaded = false
  onTestFinished(() => {
    areUsersLoaded = true
  })
  const early = await get('/status', ann)
  expect(early.status).toBe(503)
  expect(early.headers.get('retry-after')).toBe('1')
})
