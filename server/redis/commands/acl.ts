/**
 * The ACL command, which displays the cluster's users in Redis's format. It is read-only: the coordinators
 * store the users.
 */
import { type AccessGrant, type Principal, UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import { findPermissionRefusal } from '../access/permissions.ts'
import { checkArity } from '../command.ts'
import type { RedisSession, SessionCommand, SessionCommandHandler } from '../connection/session.ts'
import { parseInt64Argument } from '../resp/numbers.ts'
import { ReplyError } from '../resp/reply-error.ts'
import { RespRequestArguments } from '../resp/request-reader.ts'
import { ACL_CATEGORIES, commandAclCategories } from './categories.ts'
import {
  alwaysFailingSubcommand,
  commandWithSubcommands,
  replyEmptyArray,
  type SubcommandTable,
} from './subcommands.ts'

const PASSWORD_BITS_DEFAULT = 256
const PASSWORD_BITS_MAX = 4096

const COMMANDS_BY_ROLE = { read: '-@all +@read', write: '-@all +@read +@write', admin: '+@all' } as const

/** One grant of a user in Redis's ACL syntax: the allowed commands, keys and channels. */
interface Rule {
  readonly commands: string
  readonly keys: string
  readonly channels: string
}

const NO_RULE: Rule = { commands: '-@all', keys: '', channels: '' }

function grantToRule({ role, prefix }: AccessGrant): Rule {
  const pattern = `${prefix.replace(/[*?[\]\\]/g, '\\$&')}*`
  return { commands: COMMANDS_BY_ROLE[role], keys: `~${pattern}`, channels: `&${pattern}` }
}

const formatRule = ({ commands, keys, channels }: Rule): string =>
  [keys, channels === '&*' ? channels : `resetchannels ${channels}`.trim(), commands]
    .filter((part) => part !== '')
    .join(' ')

/** Formats a user as a line of Redis's users.acl, without a password. */
function formatUserLine(user: Principal): string {
  const [first = NO_RULE, ...others] = user.grants.map(grantToRule)
  const selectors = others.map((rule) => `(${formatRule(rule)})`)
  return ['user', user.name, ...userFlags(user), formatRule(first), ...selectors].join(' ')
}

/** Only the user of a cluster without users needs no password. A real user may also be named `default`. */
const userFlags = (user: Principal): string[] => (user === UNRESTRICTED_PRINCIPAL ? ['on', 'nopass'] : ['on'])

function userNamed(session: RedisSession, name: string): Principal | null {
  return session.listener.access.users().find((user) => user.name === name) ?? null
}

const getUser: SessionCommandHandler = (session, args, reply) => {
  const user = userNamed(session, args.text(2))
  if (user === null) return reply.null()
  const [first = NO_RULE, ...others] = user.grants.map(grantToRule)
  reply.map(6) // flags, passwords, the three fields of a rule, and selectors
  reply.text('flags')
  reply.textSet(userFlags(user))
  reply.pairs({ passwords: [], ...first })
  reply.text('selectors')
  reply.array(others.length)
  for (const rule of others) reply.fields({ ...rule })
}

const dryRun: SessionCommandHandler = (session, args, reply) => {
  const user = userNamed(session, args.text(2))
  if (user === null) throw new ReplyError(`ERR User '${args.text(2)}' not found`)
  const name = args.text(3)
  const command = session.listener.commands.get(name.toLowerCase())
  if (command === undefined) throw new ReplyError(`ERR Command '${name}' not found`)
  const commandArgs = RespRequestArguments.of(args.texts(3))
  checkArity(command, commandArgs, command.name)
  const refusal = findPermissionRefusal(user, command, commandArgs)
  if (refusal === null) reply.ok()
  else reply.text(refusal.dryRun)
}

/** Implements ACL CAT, which lists all categories, or the commands of one category. */
const categories: SessionCommandHandler = ({ listener }, args, reply) => {
  if (args.count === 2) return reply.texts(ACL_CATEGORIES)
  const wanted = args.lower(2)
  if (!ACL_CATEGORIES.includes(wanted)) throw new ReplyError(`ERR Unknown category '${args.text(2)}'`)
  const found = [...listener.commands.values()].filter((command) =>
    commandAclCategories(command).includes(`@${wanted}`),
  )
  reply.texts(found.map(({ name }) => name))
}

/** Generates a random password, for example for `catenary user add --password-file -`. */
const generatePassword: SessionCommandHandler = ({ listener }, args, reply) => {
  const bits = args.count > 2 ? parseInt64Argument(args, 2) : BigInt(PASSWORD_BITS_DEFAULT)
  if (bits < 1n || bits > BigInt(PASSWORD_BITS_MAX))
    throw new ReplyError(
      `ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${PASSWORD_BITS_MAX}`,
    )
  const hexDigits = Math.ceil(Number(bits) / 4)
  reply.text(Buffer.from(listener.environment.randomBytes(hexDigits)).toString('hex').slice(0, hexDigits))
}

const refusedUserChange = alwaysFailingSubcommand(
  -2,
  'ERR users are kept by the coordinators: see `catenary user --help`',
)

const ACL: SubcommandTable = {
  whoami: { arity: 2, serve: ({ principal }, _, reply) => reply.text(principal?.name ?? '') },
  users: {
    arity: 2,
    serve: ({ listener }, _, reply) => reply.texts(listener.access.users().map(({ name }) => name)),
  },
  list: {
    arity: 2,
    serve: ({ listener }, _, reply) => reply.texts(listener.access.users().map(formatUserLine)),
  },
  getuser: { arity: 3, serve: getUser },
  cat: { arity: -2, serve: categories },
  dryrun: { arity: -4, serve: dryRun },
  genpass: { arity: -2, serve: generatePassword },
  log: { arity: -2, serve: replyEmptyArray },
  setuser: refusedUserChange,
  deluser: refusedUserChange,
  load: refusedUserChange,
  save: refusedUserChange,
}

export const ACL_COMMANDS: readonly SessionCommand[] = [
  {
    ...commandWithSubcommands('acl', ACL),
    flags: ['admin', 'noscript', 'loading', 'stale'],
    group: 'server',
    summary: 'Shows the users and their permissions.',
  },
]
