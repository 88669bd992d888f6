/**
 * Follows README.md from top to bottom, and then its links to a test and to three machines, as a person who
 * stops nothing that an example has started.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import {
  commandsOf,
  type Example,
  exampleBelow,
  examplesOf,
  FIRST_HOST,
  keepsRunning,
  promisedOutputOf,
} from './examples.ts'
import type { Reader } from './reader.ts'

const OPERATIONS = 'docs/operating/OPERATIONS.md'
const ONE_MACHINE = /On one Linux machine, take (\S+), (\S+) and (\S+), and three folders/

export async function followReadme(
  reader: Reader,
  machines: 'three machines' | 'one machine',
): Promise<void> {
  // This is what `npm init -y` makes. A `.js` file in such a project cannot use `import`.
  writeFileSync(join(reader.hosts.directory, 'package.json'), '{ "type": "commonjs" }')
  const printed = examplesOf('README.md').filter(({ reasonNotRun }) => reasonNotRun === null)
  const cluster = ['## Three machines', '### Log in'].map((text) => exampleBelow(text, OPERATIONS))
  const examples = [...printed, ...(machines === 'one machine' ? cluster.map(onOneMachine) : cluster)]
  for (const example of examples) {
    const output = await reader.follow(example)
    if (example.language === 'js') expect(output).toBe(promisedOutputOf(example))
  }
  expect(await reader.follow(exampleBelow('## In a test', 'docs/using/DEVELOPING.md'))).toMatch(/ pass 1\b/)
  const started = examples.flatMap(commandsOf).filter(({ text }) => keepsRunning(text))
  expect(reader.running('catenary')).toHaveLength(started.length)

  // "Now kill any node, and the other two carry on."
  await reader.running('catenary node').at(-1)?.end('SIGKILL')
  expect(await reader.type('npx catenary get greeting', FIRST_HOST)).toBe('hello')
}

/** Gives the nodes the addresses that OPERATIONS names for one machine, and each node its own folder. */
function onOneMachine(example: Example): Example {
  const page = readFileSync(join(import.meta.dirname, '../..', OPERATIONS), 'utf8')
  const addresses = ONE_MACHINE.exec(page) ?? expect.fail('OPERATIONS names no addresses for one machine')
  const code = example.code
    .replaceAll(/--data \S+(?= --host 10\.0\.0\.([23]))/g, '$&$1')
    .replaceAll(/10\.0\.0\.(\d)/g, (_, number) => addresses[Number(number)] ?? '')
  return { ...example, code }
}
