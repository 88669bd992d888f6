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

/** Merges the options as yargs does. */
function settings(flags: Options, variables: Options = {}) {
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

const logIn = () =>
  writeProfile({
    url: 'catenarys://ann:pw@saved/main?cert=/a.pem&key=/a.key&clusterId=one',
    secretFile: '/saved.secret',
    servers: ['other:7001'],
    coordinators: ['other:2181'],
    ticket: null,
  })

test('flags come before the environment, that before the profile, and that before the default', () => {
  expect(settings({})).toMatchObject({ servers: ['127.0.0.1:7001'], origin: 'the default' })
  logIn()
  expect(settings({}, { url: '' })).toMatchObject({
    servers: ['saved:7001', 'other:7001'],
    cluster: 'main',
    clusterId: 'one',
    user: 'ann',
    password: 'pw',
  })
  expect(settings({}, { url: 'catenary://a' })).toMatchObject({ servers: ['a:7001'], origin: 'CATENARY_URL' })
  expect(settings({ url: 'catenary://[::1]' }, { servers: 'a:1', coordinator: 'a:2' })).toMatchObject({
    servers: ['[::1]:7001'],
    coordinators: [],
  })
})

test.each<Options>([
  { url: 'catenary://b' },
  { servers: 'b:1' },
  { coordinator: 'b:2' },
  { transport: 'nats://b' },
])('no login of the profile or of CATENARY_URL goes to %o', (flags) => {
  logIn()
  for (const variables of [{}, { url: 'catenary://bob:pw@a' }])
    expect(JSON.stringify(settings(flags, variables))).not.toMatch(/ann|bob|pw|saved|a\.key|other/)
})

test('a stronger login replaces that of the URL', () => {
  logIn()
  expect(settings({ 'secret-file': 's' })).not.toHaveProperty('user')
  expect(settings({ user: 'bob' })).toMatchObject({ user: 'bob', secretFile: null })
  expect(settings({ user: 'bob' })).not.toHaveProperty('password')
  expect(settings({ url: 'catenary://bob:pw@b' }, { 'secret-file': 's' })).toMatchObject({ secretFile: null })
})

test.each<[Options, Options, RegExp]>([
  [{ url: 'catenary://a', servers: 'b:1' }, {}, /--url and --servers/],
  [{}, { url: 'catenary://a', servers: 'b:1' }, /CATENARY_URL and CATENARY_SERVERS/],
  [{ url: 'catenary://a', transport: 'nats://b' }, {}, /--url and --transport/],
  [{ url: 'catenary://a/x', cluster: 'y' }, {}, /--cluster contradicts/],
  [{ url: 'catenary://ann:pw@a', user: 'bob' }, {}, /--user contradicts/],
  [{ url: 'catenary://ann:pw@a', 'password-file': 'f' }, {}, /--password-file contradicts/],
])('%o with the variables %o is refused', (flags, variables, says) => {
  expect(() => settings(flags, variables)).toThrow(says)
})

test('a corrupt profile is an error, and not a reason to use another store', () => {
  logIn()
  writeFileSync(profilePath(), '{"url":')
  expect(() => settings({})).toThrow(/is not a profile/)
  expect(settings({ url: 'catenary://a' }).servers).toEqual(['a:7001'])
})
