import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import yargs, { type CommandModule } from 'yargs'
import { usageErrorMessage } from '../../cli/options/parse-values.ts'
import { catenary, eachOf } from './run-catenary.ts'

const UNREACHABLE_ADDRESS = '127.0.0.1:1'

/** Returns the shell completions that are offered after these arguments. */
async function completions(...words: string[]): Promise<string[]> {
  const { stdout } = await catenary(['--get-yargs-completions', 'catenary', ...words, ''], {
    env: { SHELL: '/bin/bash' },
  })
  return stdout.split('\n').filter((word) => word !== '')
}

interface ExportedCommand {
  /** What the user types, such as `['znode', 'ls']`. */
  readonly words: readonly string[]
  readonly module: CommandModule
}

/** Returns every command that a file below cli/commands exports. */
async function commandModules(): Promise<ExportedCommand[]> {
  const root = new URL('../../cli/commands/', import.meta.url)
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith('.ts'),
  )
  const found = await Promise.all(
    files.map(async (file) => {
      const exported: unknown[] = Object.values(await import(new URL(file, root).href))
      const modules = exported.filter(
        (one): one is CommandModule => typeof one === 'object' && one !== null && 'handler' in one,
      )
      // A folder holds the subcommands of the command that it is named after.
      const group = file.includes('/') ? [file.slice(0, file.indexOf('/'))] : []
      return modules.map((module) => ({ words: [...group, nameOf(module)], module }))
    }),
  )
  return found.flat()
}

const helpOf = (module: CommandModule): Promise<string> =>
  new Promise((resolve) => {
    const program = yargs().scriptName('catenary').command(module)
    program.parse([nameOf(module), '--help'], {}, (_error, _argv, output) => resolve(output))
  })

const nameOf = ({ command }: CommandModule) => String(command).split(' ')[0] ?? ''

test('every command has a help page with an example', async () => {
  const commands = await commandModules()
  const names = commands.map(({ words }) => words.join(' '))
  expect(names).toEqual(
    expect.arrayContaining(['demo', 'server', 'status', 'get', 'znode', 'znode ls', 'chain reset']),
  )
  for (const { words, module } of commands) {
    const help = await helpOf(module)
    expect(help).toContain(`Examples:\n  catenary ${words.join(' ')}`)
  }
})

test('the shell completes every command and the subcommands of znode', async () => {
  const names = (await commandModules()).map(({ words }) => words.join(' '))
  const topLevel = names.filter((name) => !name.includes(' '))
  // The command `completion` comes from yargs, and has no file below cli/commands.
  expect((await completions()).filter((name) => name !== 'completion').sort()).toEqual(topLevel.sort())
  expect((await completions('znode')).sort()).toEqual(
    names.flatMap((name) => (name.startsWith('znode ') ? [name.slice('znode '.length)] : [])).sort(),
  )
})

test('`catenary` alone and with --help names every command, within 40 lines of 80 columns', async () => {
  const alone = await catenary([])
  expect(alone).toMatchObject({ status: 0, stderr: '' })
  expect(await catenary(['--help'])).toEqual(alone)
  const lines = alone.stdout.split('\n')
  // An indented line of the help begins with the names of commands, separated by commas.
  const listed = lines.flatMap((line) => /^ {2}([\w-]+(?:, [\w-]+)*)/.exec(line)?.[1]?.split(', ') ?? [])
  const topLevel = (await commandModules()).flatMap(({ words }) => (words.length === 1 ? words : []))
  expect(listed.sort()).toEqual(topLevel.sort())
  expect(lines.length).toBeLessThanOrEqual(40)
  expect(lines.filter((line) => line.length > 80)).toEqual([])
})

test('`catenary help COMMAND` shows the help of that command', async () => {
  for (const words of [['put'], ['node', 'init']]) {
    const help = await catenary(['help', ...words])
    expect(help).toMatchObject({ status: 0, stdout: expect.stringContaining(`catenary ${words.join(' ')}`) })
    expect(help).toEqual(await catenary([...words, '--help']))
  }
})

test('help shows the options of the command first, and those for TLS and NATS on request', async () => {
  // `set` is an alias of `put`.
  const { stdout: short } = await catenary(['set', '--help'])
  // The order is: the usage, the command's own options, those for connecting, and a hint at --help-all.
  expect(short).toMatch(/^catenary put .*\nOptions:\n +--if-absent.*\nConnecting:\n.*--help-all .*TLS/s)
  expect(short).not.toMatch(/--nats-|--tls-/)
  const { stdout: all } = await catenary(['put', '--help-all'])
  expect(all).toMatch(/\nNATS:\n.*--nats-creds/s)
  expect(all).toMatch(/\nTLS:\n +--tls-ca/)
})

test('the shell also completes the options that the short help hides', async () => {
  expect(await completions('put', 'k', 'v')).toEqual(expect.arrayContaining(['--if-absent', '--tls-ca']))
})

test.each([
  ['server', ['--fast-path', '--group-commit-ms']],
  ['coordinator', ['--replication', '--tick-time']],
  ['compare', ['--warm-up', '--nats-user']],
])('only --help-all of %s shows the options for tuning and experiments', async (command, options) => {
  const { stdout: short } = await catenary([command, '--help'])
  const { stdout: all } = await catenary([command, '--help-all'])
  for (const option of options) {
    expect(short).not.toContain(option)
    expect(all).toContain(option)
  }
})

test.each<[args: string[], expectedError: RegExp]>([
  [['get', 'k', '--consistency', 'fresh'], /strong, eventual, age:MILLISECONDS or versions:COUNT/],
  [['get', 'k', '--timeout', '10'], /and a unit/],
  [['get', 'k', '--servers', 'localhost'], /use host:port/],
  [['get', 'k', '--transport', 'smoke', '--servers', 'n1'], /use "tcp" or "nats/],
  [['get', 'a', 'b', '--raw'], /name one key/],
  [['put', 'k', 'v', '--if-absent', '--if-present'], /only one of/],
  [['put', 'k', 'v', '--if-version', 'new'], /whole number from 0/],
  [['put', 'k', 'v', '--expires-in', '10'], /10s/],
  [['delete', 'a', 'b', '--if-version', '3'], /only one key/],
  [['incr', 'k', '1.5'], /whole number/],
  [['cas', 'k', 'v'], /NEXT is missing/],
  [['cas', 'k', 'v', 'w', '--version', '3'], /replaces EXPECTED/],
  [['scan', '--limit', '0'], /whole number from 1/],
  [['import', '-', '--outstanding', 'x'], /whole number/],
  [['import', 'redis://old:6379', '--follow'], /redis-cli -h HOST --rdb/],
  [['import', 'etcd://old:2379'], /does not connect to etcd/],
  [['import', '-', '--db', '16'], /databases 0 to 15/],
  [['import', 'package.json', '--db', '1'], /--db is for RDB files/],
  [['export', 'redis://new:6379'], /--format resp \| redis-cli/],
  [['znode', 'get', 'chains'], /begin with \//],
  [['znode', 'get', '/a', '--coordinator', ':x'], /not host:port/],
  [['znode', 'delete', '/'], /the root/],
  [['znode', 'acl', '/a', '--version', '1'], /--version needs a new access list/],
])('%j is a usage error', async (args, expectedError) => {
  const commands = await commandModules()
  const topLevel = commands.filter(({ words }) => words.length === 1).map(({ module }) => module)
  // Parse in this process, which is faster than starting the program for each row.
  const outcome = await yargs(args)
    .command(topLevel)
    .exitProcess(false)
    .fail(false)
    .parseAsync()
    .catch((error: unknown) => error)
  expect(usageErrorMessage(outcome)).toMatch(expectedError)
})

test('a usage error exits with status 2, and says what is expected', async () => {
  const cases: [args: string[], expectedError: RegExp][] = [
    [['--json'], /Name a command/],
    [['gte'], /Did you mean get/],
    [['ls'], /catenary scan PREFIX --keys-only/],
    [['-h', 'db1', '-p', '6379', 'get', 'k'], /--url catenary:/],
    [['get'], /Missing arguments/],
    [['get', 'k', '--nope'], /Unknown argument: nope/],
    [['get', 'k', '--read-policy', 'random'], /Choices: "spread"/],
    [['get', 'a', 'b', '--raw'], /name one key/],
    [['scan', '--prefix', 'a', '--prefix', 'b'], /--prefix is given 2 times/],
    [['coordinator', 'remove', 'n1'], /^"n1" is a node: `catenary node remove n1`/],
    [['incr', 'k', 'help'], /"help": use a whole number/],
    [['znode'], /Name a subcommand: ls, tree, get/],
    [['compare', '--list', '--rounds=2'], /--rounds has no effect with --list/],
    [['compare', '--estimate', '--simulate'], /--simulate has no effect with --estimate/],
    [['rebalance', '--plan', '--wait', '--timeout', '200ms'], /--wait has no effect with --plan/],
    [['scale', '--chains', '2', '--placement', 'a:2'], /--placement needs --replicas/],
    [['compare', '--list', '--warmUp', '1'], /--warm-up has no effect with --list/],
  ]
  await eachOf(cases, async ([args, expectedError]) => {
    const { status, stdout, stderr } = await catenary(args)
    expect({ args, status, stdout }).toEqual({ args, status: 2, stdout: '' })
    expect(stderr).toMatch(expectedError)
    expect(stderr).toMatch(/--help/)
  })
})

test.each([
  ['get k', 4],
  ['put k v --if-absent', 4],
  ['cas k v w', 4],
  ['delete k --if-version 1', 4],
  ['scan', 1],
])('`%s` at an unreachable cluster gives status %i and advice', async (line, status) => {
  const ended = await catenary([...line.split(' '), '--servers', UNREACHABLE_ADDRESS, '--timeout', '200ms'])
  expect(ended).toMatchObject({ status, stdout: '' })
  expect(ended.stderr).toMatch(/none of the servers .* has answered.*Are they running.*--url/s)
  expect(ended.stderr).not.toContain('catenary dev') // that advice is only for the default address
})

test('unreachable coordinators give status 4 and advice', async () => {
  const ended = await catenary([
    'znode',
    'ls',
    '/',
    '--coordinator',
    UNREACHABLE_ADDRESS,
    '--timeout',
    '200ms',
  ])
  expect(ended).toMatchObject({ status: 4, stdout: '' })
  expect(ended.stderr).toMatch(/none of the coordinators .* has answered.*--coordinator/s)
})

test('an uncaught error does not end `get` with the status of an absent key', async () => {
  const crash =
    "process.getBuiltinModule('net').Socket.prototype.connect=function(){setImmediate(()=>{throw(Error('bug'))});return(this)}"
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${crash}` }
  const ended = await catenary(['get', 'k', '--servers', UNREACHABLE_ADDRESS, '--timeout', '20s'], { env })
  expect(ended).toMatchObject({ status: 4, stderr: expect.stringContaining('Error: bug') })
})

test('environment variables set options, and those of other commands are ignored', async () => {
  const env = {
    CATENARY_SERVERS: UNREACHABLE_ADDRESS,
    CATENARY_TIMEOUT: '200ms',
    CATENARY_HTTP_PORT: '1', // an option of another command
    CATENARY_TEST_REPORT: 'r', // an option of no command
  }
  // The command gets as far as connecting to the address from the environment.
  const { status, stderr } = await catenary(['get', 'k'], { env })
  expect(status).toBe(4)
  expect(stderr).toContain(`none of the servers ${UNREACHABLE_ADDRESS}`)
  // As a flag, the option of another command is a usage error.
  const asFlag = await catenary(['get', 'k', '--http-port', '1'], { env })
  expect(asFlag).toMatchObject({ status: 2, stderr: expect.stringMatching(/Unknown argument.*http-port/) })
})

test('--version prints the version of the package', async () => {
  const { version } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
  expect(await catenary(['--version'])).toMatchObject({ status: 0, stdout: `${version}\n` })
})

test('completion prints scripts for bash and zsh', async () => {
  const bash = await catenary(['completion'], { env: { SHELL: '/bin/bash' } })
  expect(bash.stdout).toContain('complete -o bashdefault -o default -F _catenary_yargs_completions catenary')
  const zsh = await catenary(['completion'], { env: { SHELL: '/bin/zsh', ZSH_NAME: 'zsh' } })
  expect(zsh.stdout).toContain('#compdef catenary')
})
