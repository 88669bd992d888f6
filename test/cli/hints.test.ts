/** Tests the hints for typing errors, and for foreign words: the commands and options of other tools. */
import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import yargs from 'yargs'
import { asksForHelpOverview, hasFalseHelpFlag, loadCommands } from '../../cli/commands.ts'
import { explainUnknownWords } from '../../cli/hints/explain-words.ts'
import { FOREIGN_WORDS } from '../../cli/hints/foreign-words.ts'
import { escapeDashArguments } from '../../cli/options/dash-arguments.ts'
import { REDIS_COMMANDS_BY_NAME } from '../../server/redis/registry.ts'

const commands = await loadCommands('')
const explain = (line: string) => explainUnknownWords(line.split(' '), commands)

/** Returns why yargs refuses a command line, or null if it accepts it. The command does not run. */
async function whyRefused(line: string): Promise<string | null> {
  const accepted = new Error('accepted')
  const words = escapeDashArguments(line.split(' '))
  const parser = yargs()
    .command(commands)
    .strict()
    .exitProcess(false)
    .fail(false)
    .middleware(() => {
      throw accepted
    })
  try {
    await parser.parseAsync(words, {}, () => {}) // the callback keeps `--version` from printing
    return null
  } catch (error) {
    return error === accepted ? null : (error as Error).message
  }
}

/**
 * Completes an entry of `FOREIGN_WORDS`, so that nothing but its foreign word is wrong. A lone option gets
 * the command `get`, and a command gets its arguments: `put --ttl` becomes `put KEY VALUE --ttl`.
 */
const withArguments = (entry: string): string =>
  entry
    .replace(/^-/, 'get -')
    .replace(/^(get|delete|scan|put) /, '$1 KEY ')
    .replace(/^put KEY/, '$& VALUE')
    .replace(/^backup .*/, '$& FILE')

test('every command, option and page that a hint names exists', async () => {
  expect(await whyRefused('get KEY --no-such-option')).toMatch(/Unknown argument/)
  for (const { hint } of FOREIGN_WORDS) {
    // A hint quotes its commands in backticks. One may also stand in a pipe.
    const commandLines = [...hint.matchAll(/`catenary ([^`|]+?) ?(?=[`|])/g)]
    expect(commandLines, hint).not.toEqual([])
    for (const [, line = ''] of commandLines) expect.soft(await whyRefused(line), line).toBeNull()
    for (const [, name = ''] of hint.matchAll(/`redis-cli (\w+)/g))
      expect(REDIS_COMMANDS_BY_NAME.has(name), name).toBe(true)
    for (const [page] of hint.matchAll(/docs\/\S+\.md/g))
      expect(existsSync(new URL(`../../${page}`, import.meta.url)), page).toBe(true)
  }
})

test('every foreign word is refused, and gets its hint', async () => {
  for (const { typed, hint } of FOREIGN_WORDS) {
    for (const line of typed.map(withArguments)) {
      expect(await whyRefused(line), line).not.toBeNull()
      expect(await explain(line), line).toContain(hint)
    }
  }
})

// `[^\n]*` stands for the rest of a line, so the patterns that use it also fix the number of lines.
test.each<[line: string, expected: RegExp]>([
  ['keys user:*', /^catenary has no command "keys".\n`catenary scan PREFIX --keys-only`[^\n]*$/],
  ['set k v EX 10', /^catenary put does not take EX.\n.*--expires-in 10s/],
  ['put k v --ttl=10', /^catenary put does not take --ttl.\n.*--expires-in 10s/],
  ['del --recursive user:', /catenary delete --prefix PREFIX/],
  ['kv get -recurse user/', /^[^\n]*\n`catenary scan PREFIX`[^\n]*$/],
  ['snapshot restore x.db', /^[^\n]*\n`catenary restore FILE`[^\n]*$/],
  ['--endpoints db1:2379 member list', /no command "member".*node list.*--url/s],
  // The explanation must not repeat the password.
  ['-h db1 -p 6379 -a hunter2 ping', /^(?!.*hunter2).*catenary health.*--url.*--password-file/s],
  ['get k -http-addr=db1:8500', /--url/],
  ['put k -hello', /Put -- before/],
  ['--raw get k', /^Give the options after the command/],
  ['HSET h f v', /redis-cli -h HOST -p 6379 hset/],
  ['GET k', /Did you mean get\?$/],
  ['stauts', /Did you mean status\?$/],
  ['backup verfy x.backup', /Did you mean verify\?$/],
  ['user lst', /Did you mean list\?$/],
  ['user get ann', /^catenary user has no command "get".\nUse add, passwd, .* or list.$/],
  ['stop', /^catenary has no command "stop".$/],
  ['xadd s * f v', /^catenary has no command "xadd".$/],
])('`catenary %s` is explained', async (line, expected) => {
  expect(await explain(line)).toMatch(expected)
})

test.each(['put ex', 'get k --nope', 'server --id n1 -p 7001', 'put k v -- --ttl', 'node --data d --nope'])(
  '`catenary %s` gets no hint, because a hint would mislead',
  async (line) => {
    expect(await explain(line)).toBeNull()
  },
)

// A false help flag is a word that yargs would take for `-h`, although the user does not want help.
test('-h asks for help, unless a host follows it or it begins a foreign option', () => {
  for (const line of ['-h', 'get -h', '-h get', 'get -h --json', 'get -help', 'put -- -h x'])
    expect(hasFalseHelpFlag(line.split(' ')), line).toBe(false)
  for (const line of ['-h db1 ping', 'get k -h 10.0.0.1', 'members -http-addr=db1']) {
    expect(hasFalseHelpFlag(line.split(' ')), line).toBe(true)
    expect(asksForHelpOverview(line.split(' ')), line).toBe(false)
  }
})
