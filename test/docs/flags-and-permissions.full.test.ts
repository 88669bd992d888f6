/**
 * Tests docs/examples/casbin-rules.mjs and the examples of docs/using/FLAGS-AND-PERMISSIONS.md against a
 * server with two chains. Each key holds one casbin rule. `['p', role, object]` permits a role to use an
 * object, and `['g', user, role]` gives a user a role.
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { newModelFromString } from 'casbin'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { examplesOf, promisedOutputOf } from '../support/examples.ts'
import { type SoloServer, startSoloServer } from '../support/solo-server.ts'

const EXAMPLES = join(import.meta.dirname, '../../docs/examples')
const { mirroredEnforcer } = await import(join(EXAMPLES, 'casbin-rules.mjs'))
/** A request is permitted if its subject, or a role of that subject, may use its object. */
const MODEL = `
[request_definition]
r = sub, obj
[policy_definition]
p = sub, obj
[role_definition]
g = _, _
[policy_effect]
e = some(where (p.eft == allow))
[matchers]
m = r.obj == p.obj && g(r.sub, p.sub)`
const MIRROR_BYTES_MAX = 20_000

let solo: SoloServer
let url: string
let writer: Client

beforeAll(async () => {
  solo = await startSoloServer({ chains: 2, native: { cluster: 'catenary', onProtocolError: () => {} } })
  url = `catenary://127.0.0.1:${solo.server.address?.port}`
  writer = await connect(url)
})

afterAll(async () => {
  await writer?.close()
  await solo?.close()
  expect(solo.bugs).toEqual([])
})

/** Writes rules by which admins may use the data, and Alice is an admin. */
async function writeRules(prefix: string) {
  const rules = writer.view(prefix)
  await rules.put('admins', ['p', 'admin', 'data'])
  await rules.put('alice', ['g', 'alice', 'admin'])
  return rules
}

/** Starts an instance of an application, with its own client, its own mirror of `prefix` and an enforcer. */
async function startInstance(prefix: string, model: unknown = newModelFromString(MODEL)) {
  const client = await connect(url)
  onTestFinished(() => client.close())
  const mirror = await client.view(prefix).mirror({ bytesMax: MIRROR_BYTES_MAX })
  const errors: Error[] = []
  const enforcer = await mirroredEnforcer(mirror, model, { onError: (error: Error) => errors.push(error) })
  return { errors, allows: (user: string): Promise<boolean> => enforcer.enforce(user, 'data') }
}

test.each(['alice', 'admins'])(
  'the very next check in every instance obeys the deletion of the rule %s',
  async (key) => {
    const instances = await Promise.all([1, 2, 3].map(() => startInstance(`${key}/`)))
    const distinctAnswers = async () =>
      new Set(await Promise.all(instances.map(({ allows }) => allows('alice'))))
    for (let n = 0; n < 25; n++) {
      const rules = await writeRules(`${key}/`)
      expect(await distinctAnswers()).toEqual(new Set([true]))
      await rules.delete(key)
      expect(await distinctAnswers()).toEqual(new Set([false]))
    }
  },
)

test('a permitted request is never refused while transactions rename its role', async () => {
  // The hash tag in braces keeps both rules in one chain, so that one transaction can write them.
  await writeRules('{renamed}/')
  const { allows } = await startInstance('{renamed}/')
  const answers = new Set<boolean>()
  let isDone = false
  const checkers = [1, 2, 3].map(async () => {
    while (!isDone) {
      answers.add(await allows('alice'))
      await new Promise(setImmediate)
    }
  })
  for (let n = 0; n < 50; n++) {
    const write = [
      { key: '{renamed}/admins', value: `["p","role${n}","data"]` },
      { key: '{renamed}/alice', value: `["g","alice","role${n}"]` },
    ]
    await writer.transaction({ write })
  }
  isDone = true
  await Promise.all(checkers)
  expect([...answers]).toEqual([true])
})

test('a rule under two keys holds until both are deleted', async () => {
  const rules = await writeRules('twice/')
  const { allows } = await startInstance('twice/')
  await rules.put('again', ['g', 'alice', 'admin'])
  for (const key of ['alice', 'again']) {
    expect(await allows('alice')).toBe(true)
    await rules.delete(key)
  }
  expect(await allows('alice')).toBe(false)
})

test('a value that is not a rule is reported, and the other rules still hold', async () => {
  const rules = await writeRules('bad/')
  const { allows, errors } = await startInstance('bad/')
  for (const value of ['not JSON', 'null', '[]', '["g","bob"]', '["g","bob",1]', '["r","bob","data"]']) {
    await rules.put('bob', ['g', 'bob', 'admin'])
    expect(await allows('bob')).toBe(true)
    await writer.put('bad/bob', value)
    expect(await allows('alice'), value).toBe(true)
    expect(await allows('bob'), value).toBe(false)
    expect(errors.pop()?.message).toContain('"bob" is left out')
  }
})

test('a deny rule that becomes malformed still refuses its request', async () => {
  // This model permits every request that no rule denies. The rule below denies the user '42'.
  const model = MODEL.replace('p = sub, obj', 'p = sub, obj, eft').replace(
    'some(where (p.eft == allow))',
    '!some(where (p.eft == deny))',
  )
  const rules = writer.view('deny/')
  await rules.put('ban', ['p', '42', 'data', 'deny'])
  const { allows } = await startInstance('deny/', model)
  expect(await allows('alice')).toBe(true)
  expect(await allows('42')).toBe(false)
  // A field that is not a string makes the rule malformed. All requests are then refused.
  await rules.put('ban', ['p', 42, 'data', 'deny'])
  expect(await allows('42')).toBe(false)
  await rules.delete('ban')
  expect(await allows('42')).toBe(true)
})

test('a malformed rule that bans a user through a role still refuses that user', async () => {
  const rules = await writeRules('ban/')
  const { allows } = await startInstance('ban/', `${MODEL} && !g(r.sub, "banned")`)
  expect(await allows('alice')).toBe(true)
  // This rule has one field too many.
  await rules.put('ban', ['g', 'alice', 'banned', 'for ever'])
  expect(await allows('alice')).toBe(false)
})

test('rules that are too large to mirror permit nothing, and a deletion meanwhile is obeyed', async () => {
  const rules = await writeRules('large/')
  const { allows, errors } = await startInstance('large/')
  expect(await allows('alice')).toBe(true)
  await rules.put('oversized', 'x'.repeat(2 * MIRROR_BYTES_MAX))
  expect(await allows('alice')).toBe(false)
  expect(errors).toMatchObject([{ code: 'TOO_LARGE' }])
  await rules.delete('alice')
  await rules.delete('oversized')
  // The role `admin` is still permitted, so this waits until the rules are mirrored again.
  await expect.poll(() => allows('admin')).toBe(true)
  expect(await allows('alice')).toBe(false)
})

test.each(examplesOf('docs/using/FLAGS-AND-PERMISSIONS.md'))(
  'the example in the section $section prints what its comments say',
  async (example) => {
    const args = ['--input-type=module', '-e', example.code]
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      cwd: EXAMPLES,
      env: { CATENARY_URL: url },
    })
    expect(stdout).toBe(promisedOutputOf(example))
  },
)
