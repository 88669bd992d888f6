import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, test } from 'vitest'
import { countLosses, type Ending, longestStall } from '../../compare/losses/marks.ts'
import { kazoo } from '../../compare/losses/python-clients.ts'
import { lossCells } from '../../compare/losses/run-losses.ts'
import { openSlowLinks } from '../../compare/losses/slow-links.ts'
import { missingUnlessBuilt } from '../../compare/systems/own-program.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { freePorts } from '../../sim/local-cluster/free-ports.ts'
import { builtEntry } from '../support/cluster.ts'
import { withCoordinators } from '../support/coordinators.ts'

const ENDINGS = new Map<string, Ending>([
  ['kept', 'answered'],
  ['lost', 'answered'],
  ['twice', 'answered'],
  ['refused', 'failed'],
  ['done all the same', 'failed'],
  ['never answered', 'open'],
])
const FOUND = ['kept', 'twice', 'twice', 'done all the same']

test('what clients were told is compared with what is there', () => {
  const expected = { answered: 3, lost: 1, doubled: 1, failed: 3, failedButDone: 1 }
  expect(countLosses(ENDINGS, FOUND, true)).toEqual(expected)
  expect(countLosses(ENDINGS, FOUND, false)).toEqual({ ...expected, doubled: null })
})

test('a stall lasts from one answer to the next, or to the end of its span', () => {
  const answers = [5, 100, 200, 900, 1000]
  expect(longestStall(answers, 100, 1000)).toBe(700)
  expect(longestStall(answers, 150, 400)).toBe(200)
  expect(longestStall([], 0, 50)).toBe(50)
})

test('a row shows the median and the longest stall', () => {
  const row = { store: 'Store 1.0', library: 'client', kills: 3, stallsMs: [5000, 1000, 2000] }
  const cells = lossCells({ ...row, ...countLosses(ENDINGS, FOUND, false) })
  expect(cells).toEqual(['Store 1.0: client', '3', '1', 'does not show', '3 (1)', '2.0, 5.0 s'])
})

test('Catenary itself is found where the build has put it', async () => {
  builtEntry()
  expect(missingUnlessBuilt('cli/main.js')).toBeNull()
  expect(packageVersion()).toMatch(/^\d+\.\d+\.\d+$/)
})

test('what has not left over a slow link is lost with its sender', async () => {
  const [port = 0] = await freePorts(1)
  const server = createServer((socket) => socket.write('one'))
  server.listen(port, '127.0.0.1')
  await once(server, 'listening')
  const links = await openSlowLinks({ from: '127.0.0.2', to: '127.0.0.1', ports: [port], delayMs: 200 })
  try {
    const socket = connect({ host: '127.0.0.2', port })
    const [sender] = await once(server, 'connection')
    expect(String((await once(socket, 'data'))[0])).toBe('one')
    sender.end('two')
    const heard: unknown[] = []
    socket.on('data', (bytes) => heard.push(bytes))
    await once(socket, 'close')
    expect(heard).toEqual([])
  } finally {
    links.close()
    server.close()
  }
})

test('a library of Python writes and reads like those of npm', async ({ skip }) => {
  const missing = kazoo.missing?.() ?? null
  if (missing !== null) return skip(missing)
  await withCoordinators(async ({ cluster }) => {
    const witness = await kazoo.open(cluster.coordinatorAddresses)
    try {
      await witness.write('1-1', '1.1 ')
      expect(await witness.read('1-1')).toBe('1.1 ')
      expect(await witness.read('1-2')).toBeNull()
      await expect(witness.write('1-1', '1.1 ')).rejects.toThrow('failed')
    } finally {
      await witness.close()
    }
  })
})
