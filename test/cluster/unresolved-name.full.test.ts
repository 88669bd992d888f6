/** A process whose own name does not resolve yet waits for it, because its supervisor would give up on exits. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { found, node, Run, root, useNodes } from '../support/nodes.ts'

useNodes()

const NAME = 'late.test'
const WAITING = `waiting until this machine can resolve its name ${NAME}`

/** Returns the shell command that gives a process a name server, which knows `NAME` once `answer` was called. */
function fakeNameServer() {
  const [preload, addressFile] = [join(root, 'dns.cjs'), join(root, 'address')]
  const answer = (address: string) => writeFileSync(addressFile, address)
  answer('')
  writeFileSync(
    preload,
    `const dns = require('node:dns'), { lookup } = dns
    dns.lookup = (host, ...rest) => {
      const address = host === '${NAME}' ? require('node:fs').readFileSync(${JSON.stringify(addressFile)}, 'utf8') : host
      if (address !== '') return lookup(address, ...rest)
      setImmediate(rest.at(-1), Object.assign(new Error('no answer'), { code: 'EAI_AGAIN' }))
    }`,
  )
  return { setup: `export NODE_OPTIONS='--require "${preload}"'`, answer }
}

test('a node waits for the name at which it listens, and then starts', async () => {
  await (await found('a')).end('SIGTERM')
  const { setup, answer } = fakeNameServer()
  const run = node('a', { bind: NAME }, setup)
  await run.says(WAITING)
  answer('127.0.0.1')
  await run.says('is ready')
})

test.each([
  `node --data=DATA --host=${NAME} --join-file=DATA.token`,
  `server --id=n1 --data=DATA --host=${NAME}`,
  `coordinator --id=c1 --data=DATA --members=c1=${NAME}:0:0`,
  `manager --http-host=${NAME}`,
])('SIGTERM ends the wait of `%s`', async (line) => {
  const args = line.split(' ').map((word) => word.replace('DATA', join(root, 'data')))
  const run = new Run(args, fakeNameServer().setup)
  await run.says(WAITING)
  expect(await run.end('SIGTERM')).toBe(0)
})

test('a server without logins does not listen if its name turns out to be public', async () => {
  const { setup, answer } = fakeNameServer()
  const run = new Run(['server', '--id=n1', `--data=${join(root, 'data')}`, `--host=${NAME}`], setup)
  await run.says(WAITING)
  answer('192.0.2.1')
  expect(await run.status).toBe(2)
  expect(run.output).toContain('anyone who can reach that address')
})
