import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL } from '../../../protocol/access.ts'
import { hasGeneratedForm } from '../../../protocol/generated-password.ts'
import { LoginChecker } from '../../../runtime/security/logins.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'

const randomLike = (seed: number) => createHash('sha256').update(`${seed}`).digest()
const generated = (seed: number) => randomLike(seed).toString('hex', 0, 16)
const PASSWORDS = { ann: 'summer1519', app: generated(0), job: randomLike(1).toString('base64url') }

async function newLogins() {
  const users = new Map(
    await Promise.all(
      Object.entries(PASSWORDS).map(async ([name, password]) => {
        const principal = { name, member: false, grants: [] }
        return [name, { ...(await newPasswordRecord(password, 4096)), principal }] as const
      }),
    ),
  )
  const quiet = () => {}
  const logins = new LoginChecker({
    users: { find: (name) => users.get(name) ?? null },
    memberPassword: 'derived',
    logger: { debug: quiet, info: quiet, warn: quiet, error: quiet },
    refusalMs: 1,
  })
  return (name: string, password: string, listener: 'redis' | 'http' = 'redis', remote = '10.0.0.1') =>
    logins.check({ name, password, remote, listener })
}

// Each test makes its calls in one iteration of the event loop, so that no guess is answered in between.

test('over the limit, a remembered password gets the answer of a wrong one, at both ports', async () => {
  const check = await newLogins()
  await check('ann', PASSWORDS.ann)
  // One address may have 16 pending logins, so these guesses reach the limit.
  const guesses = Array.from({ length: 16 }, (_, i) => check('ann', `summer${i}`))
  const late = (['redis', 'http'] as const).flatMap((port) => [
    check('ann', 'summer17', port),
    check('ann', PASSWORDS.ann, port),
  ])
  const elsewhere = check('ann', PASSWORDS.ann, 'redis', '10.0.0.2')
  expect(await Promise.all(late)).toEqual(['busy', 'busy', 'busy', 'busy'])
  expect(await elsewhere).toMatchObject({ name: 'ann' })
  expect(new Set(await Promise.all(guesses))).toEqual(new Set(['refused']))
  expect(await check('ann', PASSWORDS.ann)).toMatchObject({ name: 'ann' })
})

test('one wrong password counts once, however often it comes', async () => {
  const check = await newLogins()
  const stale = Array.from({ length: 100 }, () => check('ann', 'winter'))
  expect(await check('ann', PASSWORDS.ann)).toMatchObject({ name: 'ann' })
  await Promise.all(stale)
})

test('members and generated passwords can log in from an address that is limited for guessing', async () => {
  const check = await newLogins()
  await check('app', PASSWORDS.app)
  const guesses = Array.from({ length: 20 }, (_, i) => check('ann', `summer${i}`))
  const first = check('job', PASSWORDS.job)
  guesses.push(...Array.from({ length: 20 }, (_, i) => check('app', generated(i + 1))))
  expect(await Promise.all([first, check('app', PASSWORDS.app), check('member', 'derived')])).toMatchObject([
    { name: 'job' },
    { name: 'app' },
    CLUSTER_MEMBER_PRINCIPAL,
  ])
  // Ordinary and generated passwords have 16 slots each. There are 20 pending logins of the first kind, and
  // 21 of the second, with that of `job`.
  expect((await Promise.all(guesses)).filter((result) => result === 'busy')).toHaveLength(4 + 5)
})

test('a padded word does not have the generated form', () => {
  for (const word of ['1519'.padStart(32, '0'), 'Summer1519'.padEnd(43, 'A'), 'x'.repeat(43), ''])
    expect(hasGeneratedForm(word)).toBe(false)
  for (let seed = 0; seed < 1000; seed++)
    expect([generated(seed), randomLike(seed).toString('base64url')].every(hasGeneratedForm)).toBe(true)
})
