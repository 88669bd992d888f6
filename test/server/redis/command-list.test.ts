/** Checks the table of commands in docs/using/REDIS-COMMANDS.md. `REWRITE=1` generates the table again. */
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'

const PAGE = new URL('../../../docs/using/REDIS-COMMANDS.md', import.meta.url)
const TABLE = /^\| group \| commands \|\n(?:\|.*\n)+/m

test('docs/using/REDIS-COMMANDS.md lists every command that is not always refused', () => {
  const commands = [...REDIS_COMMANDS_BY_NAME.values()].filter(
    ({ summary }) => !summary.startsWith('Is refused'),
  )
  const rows = [...new Set(commands.map(({ group }) => group))].map((group) => {
    const names = commands.filter((each) => each.group === group).map(({ name }) => name.toUpperCase())
    return `| ${group} | ${names.sort().join(' ')} |\n`
  })
  const table = `| group | commands |\n| --- | --- |\n${rows.join('')}`
  if (process.env['REWRITE'] === '1') writeFileSync(PAGE, readFileSync(PAGE, 'utf8').replace(TABLE, table))
  expect(TABLE.exec(readFileSync(PAGE, 'utf8'))?.[0]).toBe(table)
})
