import { expect, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { connect } from '../../client/index.ts'
import { catenary, type Ended, eachOf } from './run-catenary.ts'

/** Every part of each password contains this text, so that a partly hidden password is noticed, too. */
const PASSWORD_PART = 's3c'
const URLS = [
  'catenary://ann:s3cret@127.0.0.1:1',
  'catenarys://ann:s3c, "s3c"@s3c/s3c@127.0.0.1:1,127.0.0.1:2',
]
/** Commands that fail. The word `URL` stands for one of the URLs. */
const MISPLACED = [
  'health URL',
  'health --servers URL',
  'health --coordinator URL',
  'health --transport URL',
  'health --timeout URL',
  'health --tls-ca URL',
  'health --url URL --timeout 200ms',
  'login URL URL',
  'node token --data URL',
  'node --data nowhere --host URL --join URL',
  'server --id n1 --data nowhere --coordinator URL',
  'URL',
]

function expectFailureWithoutPassword({ status, stdout, stderr }: Ended, what: string): void {
  expect.soft(status, what).not.toBe(0)
  expect.soft(stdout + stderr, what).not.toBe('')
  expect.soft(stdout + stderr, what).not.toContain(PASSWORD_PART)
}

test.for(URLS)('commands do not print the password of a misplaced URL: %s', async (url) => {
  await eachOf(MISPLACED, async (line) => {
    const args = line.split(' ').map((word) => (word === 'URL' ? url : word))
    expectFailureWithoutPassword(await catenary(args), line)
  })
  const withoutScheme = url.replace(/^.*?\/\//, '')
  expectFailureWithoutPassword(await catenary(['health', withoutScheme]), 'a URL without its scheme')
  expectFailureWithoutPassword(
    await catenary(['health'], { env: { CATENARY_SERVERS: url } }),
    'CATENARY_SERVERS',
  )
})

test.for(URLS)('errors of the client do not contain the password of a misplaced URL: %s', async (url) => {
  const servers = ['127.0.0.1:1']
  const mistakes = [
    () => connect({ servers: [url] }),
    () => connect({ servers: url as never }),
    () => connect({ servers, transport: url }),
    () => connect({ servers, cluster: url }),
    async () => coordinator({ servers: url }),
  ]
  for (const mistake of mistakes) {
    const error = await mistake().then(
      () => expect.unreachable(`${mistake} was accepted`),
      (thrown: Error) => thrown,
    )
    expect.soft(error.stack, String(mistake)).not.toContain(PASSWORD_PART)
  }
})
