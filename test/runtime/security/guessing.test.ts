import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { CLUSTER_MEMBER_PRINCIPAL } from '../../../protocol/access.ts'
import { hasGeneratedForm } from '../../../protocol/generated-password.ts'
import { PBKDF2_ITERATIONS_MIN } from '../../../protocol/scram.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { type LoginAttempt, LoginChecker } from '../../../runtime/security/logins.ts'
import { newPasswordRecord } from '../../../runtime/security/passwords.ts'

/** The limit on the pending logins of one address. Ordinary and generated passwords count separately. */
const PENDING_LOGINS_MAX = 16
/** The password with which the processes of the cluster log in as `member`. */
const MEMBER_PASSWORD = 'derived'

const pseudorandomBytes = (seed: number) => createHash('sha256').update(`${seed}`).digest()
const generatedPassword = (seed: number) => pseudorandomBytes(seed).toString('hex', 0, 16)
/** Ann has an ordinary password. The other two are generated, so they cannot be guessed. */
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
    memberPassword: MEMBER_PASSWORD,
    logger: SILENT_LOGGER,
    refusalMs: 1,
  })
  return (
    name: string,
    password: string,
    { listener = 'redis', remote = '10.0.0.1' }: Partial<LoginAttempt> = {},
  ) => logins.check({ name, password, remote, listener })
}

// A login is pending until it is answered. The tests do not await their guesses at first, so that all of them
// are pending together. A wrong password is 'refused', and a login over the limit is 'busy'.

test('over the limit, a remembered password is answered like a wrong one, at both listeners', async () => {
  const check = await createLoginCheck()
  // The checker remembers a password that it has accepted.
  await check('ann', PASSWORDS.ann)
  const guesses = Array.from({ length: PENDING_LOGINS_MAX }, (_, i) => check('ann', `summer${i}`))
  const overLimit = (['redis', 'http'] as const).flatMap((listener) => [
    check('ann', 'wrong', { listener }),
    check('ann', PASSWORDS.ann, { listener }),
  ])
  const fromOtherAddress = check('ann', PASSWORDS.ann, { remote: '10.0.0.2' })
  expect(await Promise.all(overLimit)).toEqual(['busy', 'busy', 'busy', 'busy'])
  expect(await fromOtherAddress).toMatchObject({ name: 'ann' })
  expect(new Set(await Promise.all(guesses))).toEqual(new Set(['refused']))
  // The guesses are answered, so the address is below the limit again.
  expect(await check('ann', PASSWORDS.ann)).toMatchObject({ name: 'ann' })
})

test('many logins with the same wrong password do not use up the limit of their address', async () => {
  const check = await createLoginCheck()
  const repeated = Array.from({ length: 100 }, () => check('ann', 'winter'))
  expect(await check('ann', PASSWORDS.ann)).toMatchObject({ name: 'ann' })
  expect(new Set(await Promise.all(repeated))).toEqual(new Set(['refused']))
})

test('an address over the limit can still log in as `member` or with a generated password', async () => {
  const check = await createLoginCheck()
  // The checker remembers the password of `app`, but has not seen that of `job`.
  await check('app', PASSWORDS.app)
  const excess = 4
  const guessCount = PENDING_LOGINS_MAX + excess

  // Ordinary guesses use up their own limit. The first login of `job` counts towards the other one.
  const ordinaryGuesses = Array.from({ length: guessCount }, (_, i) => check('ann', `summer${i}`))
  const job = check('job', PASSWORDS.job)
  const generatedGuesses = Array.from({ length: guessCount }, (_, i) =>
    check('app', generatedPassword(i + 1)),
  )
  // Now both limits are used up. A remembered generated password and that of `member` still get through.
  const app = check('app', PASSWORDS.app)
  const member = check('member', MEMBER_PASSWORD)

  expect(await job).toMatchObject({ name: 'job' })
  expect(await app).toMatchObject({ name: 'app' })
  expect(await member).toMatchObject(CLUSTER_MEMBER_PRINCIPAL)
  const busyCount = async (guesses: typeof ordinaryGuesses) =>
    (await Promise.all(guesses)).filter((result) => result === 'busy').length
  expect(await busyCount(ordinaryGuesses)).toBe(excess)
  expect(await busyCount(generatedGuesses), 'one more, because of `job`').toBe(excess + 1)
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
