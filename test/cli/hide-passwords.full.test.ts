import { expect, test } from 'vitest'
import { coordinator } from '../../client/coordinator/client.ts'
import { connect } from '../../client/index.ts'
import { catenary, eachOf } from './run-catenary.ts'

const URLS = [
  'catenary://ann:s3cret@127.0.0.1:1',
  'catenarys://ann:s3c, "s3c"@s3c/s3c@127.0.0.1:1,127.0.0.1:2',
]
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

test.for(URLS)('no command prints the password of a URL in a wrong place: %s', async (url) => {
  await eachOf(MISPLACED, async (line) => {
    const { status, stdout, stderr } = await catenary(
      line.split(' ').map((word) => (word === 'URL' ? url : word)),
    )
    expect.soft(status, line).not.toBe(0)
    expect.soft(stdout + stderr, line).not.toContain('s3c')
  })
  expect((await catenary(['health', url.replace(/^.*?\/\//, '')])).stderr).not.toContain('s3c')
  expect((await catenary(['health'], { env: { CATENARY_SERVERS: url } })).stderr).not.toContain('s3c')
})

test.for(URLS)('no error of the client has the password of a URL in a wrong place: %s', async (url) => {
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
      () => expect.unreachable(),
      (thrown: Error) => thrown,
    )
    expect.soft(error.stack, String(mistake)).not.toContain('s3c')
  }
})
