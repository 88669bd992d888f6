import type { InferredOptionTypes } from 'yargs'
import { type Grant, textOfGrant } from '../../protocol/access.ts'
import { newRecord } from '../../runtime/security/passwords.ts'
import {
  addUser,
  changeUser,
  GRANTS_HELP,
  grantsPositional,
  grantsText,
  listUsers,
  removeUser,
  toGrants,
  toUserName,
  userPositional,
  withGrants,
  withoutGrants,
  withUsers,
} from '../cluster/users.ts'
import { command } from '../command.ts'
import { newPassword, passwordFileOption } from '../options/read-password.ts'
import { say, sayJson, table } from '../output/print.ts'
import { ensembleOptions } from '../target/connect-coordinators.ts'
import { jsonOption } from '../target/connect-store.ts'

/** These commands take their own login from the URL or the profile, because `user` is the user to change. */
const { user: _user, 'password-file': _passwordFile, ...loginOptions } = ensembleOptions

const addUserCommand = command({
  command: 'add <user> [grants..]',
  describe: 'Add a user with a password and grants',
  positionals: {
    ...userPositional,
    grants: { ...grantsPositional.grants, demandOption: false, default: [] as string[] } as const,
  },
  options: { ...passwordFileOption, ...loginOptions },
  examples: {
    '$0 user add ann write:users/ read:public/': 'asks for the password',
    '$0 user add backup admin: --password-file backup.password': 'may do everything',
    'pwgen 24 1 | $0 user add app write: --password-file -': 'all keys',
  },
  epilogue: `${GRANTS_HELP} The user named default is the one that Redis's AUTH uses without a name.`,
  handler: async (args) => {
    const name = toUserName(args.user)
    const had = withGrants([], toGrants(args.grants))
    const password = await newPassword({ user: name, file: args['password-file'] ?? null })
    const record = await newRecord(password)
    await withUsers(args, (client) => addUser(client, name, { grants: had, record }))
    say(`${name}: ${grantsText(had)}`)
  },
})

const passwdUserCommand = command({
  command: 'passwd <user>',
  describe: 'Change the password of a user, and close connections that used the old one',
  positionals: userPositional,
  options: { ...passwordFileOption, ...loginOptions },
  examples: {
    '$0 user passwd ann': 'asks for it',
    '$0 user passwd app --password-file app.password': 'takes it from a file',
  },
  handler: async (args) => {
    const name = toUserName(args.user)
    const password = await newPassword({ user: name, file: args['password-file'] ?? null })
    const record = await newRecord(password)
    await withUsers(args, (client) => changeUser(client, name, (znode) => ({ ...znode, record })))
    say(`${name} has another password`)
  },
})

const grantPositionals = { ...userPositional, ...grantsPositional } as const
type Arguments = InferredOptionTypes<typeof loginOptions & typeof grantPositionals>

const grantUserCommand = command({
  command: 'grant <user> <grants..>',
  describe: 'Add grants to a user; they apply at once',
  positionals: grantPositionals,
  options: loginOptions,
  examples: {
    '$0 user grant ann read:public/': 'besides what she may do already',
  },
  epilogue: GRANTS_HELP,
  handler: (args) => changeGrants(args, withGrants),
})

const revokeUserCommand = command({
  command: 'revoke <user> <grants..>',
  describe: 'Remove grants from a user; they end at once',
  positionals: grantPositionals,
  options: loginOptions,
  examples: {
    '$0 user revoke ann read:public/': 'a grant as `catenary user list` shows it',
  },
  handler: (args) => changeGrants(args, withoutGrants),
})

async function changeGrants(
  args: Arguments,
  changed: (had: readonly Grant[], named: readonly Grant[]) => readonly Grant[],
): Promise<void> {
  const name = toUserName(args.user)
  const named = toGrants(args.grants)
  const { grants } = await withUsers(args, (client) =>
    changeUser(client, name, (znode) => ({ ...znode, grants: changed(znode.grants, named) })),
  )
  say(`${name}: ${grantsText(grants)}`)
}

const removeUserCommand = command({
  command: 'remove <user>',
  describe: 'Remove a user, and close all connections of this user',
  positionals: userPositional,
  options: loginOptions,
  examples: {
    '$0 user remove ann': '',
  },
  handler: async (args) => {
    await withUsers(args, (client) => removeUser(client, args.user))
    say(`${args.user} is removed`)
  },
})

const listUsersCommand = command({
  command: 'list',
  describe: 'List the users and their grants',
  options: { ...jsonOption, ...loginOptions },
  examples: {
    '$0 user list': '',
    "$0 user list --json | jq '.[].name'": 'for other programs',
  },
  handler: async (args) => {
    const users = await withUsers(args, listUsers)
    if (args.json)
      return sayJson(
        users.map(({ name, znode }) => ({ name, grants: znode?.grants.map(textOfGrant) ?? null })),
      )
    if (users.length === 0) return say('There are no users yet: `catenary user add` adds one.')
    const rows = users.map(({ name, znode }) => [
      name,
      znode === null ? 'its znode holds no user: remove it' : grantsText(znode.grants),
    ])
    say(table(['user', 'grants'], rows))
  },
})

export const userCommand = command({
  command: 'user',
  describe: 'Users of a cluster that has a secret, and what they may do',
  commands: [
    addUserCommand,
    passwdUserCommand,
    grantUserCommand,
    revokeUserCommand,
    removeUserCommand,
    listUsersCommand,
  ],
  examples: {
    '$0 user add ann write:users/': 'asks for her password',
    '$0 user list --secret-file cluster.secret': 'with the secret instead of an admin’s login',
  },
  epilogue: 'Users are kept by the coordinators. Changes reach all servers at once.',
})
