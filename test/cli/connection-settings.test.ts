/** Checks which cluster and which login a command takes from flags, environment and profile. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { profilePath, writeProfile } from '../../cli/connection/profile.ts'
import { resolveConnectionSettings } from '../../cli/connection/settings.ts'

type Options = Readonly<Record<string, string>>

const { argv } = process
let home = ''

beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'catenary-profile-'))
  vi.stubEnv('XDG_CONFIG_HOME', home)
})

afterEach(() => {
  process.argv = argv
  vi.unstubAllEnvs()
  rmSync(home, { recursive: true })
})

/** Resolves the settings from flags and environment variables, which it merges as yargs does. */
function settings({ flags = {}, variables = {} }: { flags?: Options; variables?: Options } = {}) {
  process.argv = ['node', 'catenary', ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)]
  for (const [name, value] of Object.entries(variables))
    vi.stubEnv(`CATENARY_${name.toUpperCase().replaceAll('-', '_')}`, value)
  return resolveConnectionSettings({
    timeout: '1s',
    cluster: 'catenary',
    transport: 'tcp',
    ...variables,
    ...flags,
  })
}

/**
 * Writes the profile that `catenary login` would leave. The user ann has logged in at the host `saved`, to
 * the cluster `main`, which also has the host `other`.
 */
const logIn = () =>
  writeProfile({
    url: 'catenarys://ann:pw@saved/main?cert=/a.pem&key=/a.key&clusterId=one',
    secretFile: '/saved.secret',
    servers: ['other:7001'],
    coordinators: ['other:2181'],
    ticket: null,
  })

test('without flags, variables and profile, the default server is used', () => {
  expect(settings()).toMatchObject({ servers: ['127.0.0.1:7001'], origin: 'the default' })
})

test('the profile comes before the default, and an empty variable is ignored', () => {
  logIn()
  expect(settings({ variables: { url: '' } })).toMatchObject({
    servers: ['saved:7001', 'other:7001'],
    cluster: 'main',
    clusterId: 'one',
    user: 'ann',
    password: 'pw',
  })
})

test('the environment comes before the profile', () => {
  logIn()
  const variables = { url: 'catenary://a' }
  expect(settings({ variables })).toMatchObject({ servers: ['a:7001'], origin: 'CATENARY_URL' })
})

test('flags come before the environment and the profile', () => {
  logIn()
  const flags = { url: 'catenary://[::1]' }
  const variables = { servers: 'a:1', coordinator: 'a:2' }
  expect(settings({ flags, variables })).toMatchObject({ servers: ['[::1]:7001'], coordinators: [] })
})

test.each<Options>([
  { url: 'catenary://b' },
  { servers: 'b:1' },
  { coordinator: 'b:2' },
  { transport: 'nats://b' },
])('the logins of the profile and of CATENARY_URL are not used with the flags %o', (flags) => {
  logIn()
  // These are the two users, their password, and the profile's hosts and key file.
  const forbiddenTexts = ['ann', 'bob', 'pw', 'saved', 'other', 'a.key']
  for (const variables of [{}, { url: 'catenary://bob:pw@a' }]) {
    const json = JSON.stringify(settings({ flags, variables }))
    for (const text of forbiddenTexts) expect(json).not.toContain(text)
  }
})

test('a login in the flags replaces that of the profile', () => {
  logIn()
  expect(settings({ flags: { 'secret-file': 's' } })).not.toHaveProperty('user')
  const asBob = settings({ flags: { user: 'bob' } })
  expect(asBob).toMatchObject({ user: 'bob', secretFile: null })
  expect(asBob).not.toHaveProperty('password')
})

test('a login in --url replaces the secret file of the environment', () => {
  logIn()
  const flags = { url: 'catenary://bob:pw@b' }
  expect(settings({ flags, variables: { 'secret-file': 's' } })).toMatchObject({
    user: 'bob',
    secretFile: null,
  })
})

test.each<{ flags?: Options; variables?: Options; error: RegExp }>([
  { flags: { url: 'catenary://a', servers: 'b:1' }, error: /--url and --servers/ },
  { variables: { url: 'catenary://a', servers: 'b:1' }, error: /CATENARY_URL and CATENARY_SERVERS/ },
  { flags: { url: 'catenary://a', transport: 'nats://b' }, error: /--url and --transport/ },
  { flags: { url: 'catenary://a/x', cluster: 'y' }, error: /--cluster contradicts/ },
  { flags: { url: 'catenary://ann:pw@a', user: 'bob' }, error: /--user contradicts/ },
  { flags: { url: 'catenary://ann:pw@a', 'password-file': 'f' }, error: /--password-file contradicts/ },
])('contradictory options are refused with $error', ({ flags = {}, variables = {}, error }) => {
  expect(() => settings({ flags, variables })).toThrow(error)
})

test('a corrupt profile is an error, unless a flag names the cluster', () => {
  logIn()
  writeFileSync(profilePath(), '{"url":')
  expect(() => settings()).toThrow(/is not a profile/)
  expect(settings({ flags: { url: 'catenary://a' } }).servers).toEqual(['a:7001'])
})
