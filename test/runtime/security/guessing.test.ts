import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL } from '../../../protocol/access.ts'
import { hasGeneratedForm } from '../../../protocol/generated-password.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../../protocol/scram.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { type LoginAttempt, LoginChecker } from '../../../runtime/security/logins.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'

/** The limit on the pending logins of one address. Ordinary and generated passwords count separately. */
const SLOTS_PER_ADDRESS = 16

const pseudorandomBytes = (seed: number) => createHash('sha256').update(`${seed}`).digest()
const generatedPassword = (seed: number) => pseudorandomBytes(seed).toString('hex', 0, 16)
const PASSWORDS = {
  ann: 'summer1519',
  app: generatedPassword(0),
  job: pseudorandomBytes(1).toString('base64url'),
}

/** Creates a login checker for the users of `PASSWORDS`, and returns a function that tries a login. */
async function createLoginCheck() {
  const users = new Map(
    await Promise.all(
      Object.entries(PASSWORDS).map(async ([name, password]) => {
        const principal = { name, member: false, grants: [] }
        const record = await newPasswordRecord(password, PBKDF2_ITERATIONS_MIN)
        return [name, { ...record, principal }] as const
      }),
    ),
  )
  const logins = new LoginChecker({
    users: { find: (name) => users.get(name) ?? null },
    memberPassword: 'derived',
    logger: SILENT_LOGGER,
    refusalMs: 1,
  })
  return (
    name: string,
    password: string,
    { listener = 'redis', remote = '10.0.0.1' }: Partial<LoginAttempt> = {},
  ) => logins.check({ name, password, remote, listener })
}

// Each test makes its calls in one iteration of the event loop, so that no guess is answered in between.

test('over the limit, a remembered password gets the same answer as a wrong one, at both listeners', async () => {
  const check = await createLoginCheck()
  // The checker remembers a password that it has accepted.
  await check('ann', PASSWORDS.ann)
  const guesses = Array.from({ length: SLOTS_PER_ADDRESS }, (_, i) => check('ann', `summer${i}`))
  const overLimit = (['redis', 'http'] as const).flatMap((listener) => [
    check('ann', 'summer17', { listener }),
    check('ann', PASSWORDS.ann, { listener }),
  ])
  const elsewhere = check('ann', PASSWORDS.ann, { remote: '10.0.0.2' })
  expect(await Promise.all(overLimit)).toEqual(['busy', 'busy', 'busy', 'busy'])
  expect(await elsewhere).toMatchObject({ name: 'ann' })
  expect(new Set(await Promise.all(guesses))).toEqual(new Set(['refused']))
  expect(await check('ann', PASSWORDS.ann)).toMatchObject({ name: 'ann' })
})

test('many logins with the same wrong password do not use up the limit of their address', async () => {
  const check = await createLoginCheck()
  const repeated = Array.from({ length: 100 }, () => check('ann', 'winter'))
  expect(await check('ann', PASSWORDS.ann)).toMatchObject({ name: 'ann' })
  expect(new Set(await Promise.all(repeated))).toEqual(new Set(['refused']))
})

test('members and generated passwords can log in from an address that is limited for guessing', async () => {
  const check = await createLoginCheck()
  await check('app', PASSWORDS.app)
  const guessCount = SLOTS_PER_ADDRESS + 4
  const guesses = Array.from({ length: guessCount }, (_, i) => check('ann', `summer${i}`))
  const firstLoginOfJob = check('job', PASSWORDS.job)
  guesses.push(...Array.from({ length: guessCount }, (_, i) => check('app', generatedPassword(i + 1))))
  expect(
    await Promise.all([firstLoginOfJob, check('app', PASSWORDS.app), check('member', 'derived')]),
  ).toMatchObject([{ name: 'job' }, { name: 'app' }, CLUSTER_MEMBER_PRINCIPAL])
  const ordinaryOverLimit = guessCount - SLOTS_PER_ADDRESS
  const generatedOverLimit = ordinaryOverLimit + 1 // the login of `job` has taken a slot
  const busy = (await Promise.all(guesses)).filter((result) => result === 'busy')
  expect(busy).toHaveLength(ordinaryOverLimit + generatedOverLimit)
})

test('a padded word does not have the generated form', () => {
  for (const word of ['1519'.padStart(32, '0'), 'Summer1519'.padEnd(43, 'A'), 'x'.repeat(43), ''])
    expect(hasGeneratedForm(word)).toBe(false)
})

test('random passwords in hex and in base64url have the generated form', () => {
  for (let seed = 0; seed < 1000; seed++)
    for (const password of [generatedPassword(seed), pseudorandomBytes(seed).toString('base64url')])
      expect(hasGeneratedForm(password), password).toBe(true)
})
