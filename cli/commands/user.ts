import type { InferredOptionTypes } from 'yargs'
import { type AccessGrant, grantToText } from '../../protocol/access.ts'
import { newPasswordRecord } from '../../runtime/security/passwords.ts'
import {
  addUser,
  changeUser,
  formatGrants,
  GRANTS_HELP,
  grantsPositional,
  listUsers,
  parseGrants,
  parseUserName,
  removeUser,
  userPositional,
  withGrants,
  withoutGrants,
  withSecondPassword,
  withUserAdminSession,
} from '../cluster/users.ts'
import { defineCommand } from '../command.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { jsonOption } from '../connection/connect-store.ts'
import { flagOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { passwordFileOption, readNewPassword } from '../options/read-password.ts'
import { formatTable, printJson, printToStdout } from '../output/print.ts'

/**
 * These commands take their own login from the URL or the profile, because `user` and `--password-file`
 * describe the user who is changed.
 */
const { user: _user, 'password-file': _passwordFile, ...loginOptions } = coordinatorConnectionOptions

const addUserCommand = defineCommand({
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
    const name = parseUserName(args.user)
    const initialGrants = withGrants([], parseGrants(args.grants))
    const password = await readNewPassword({ user: name, file: args['password-file'] ?? null })
    const record = await newPasswordRecord(password)
    await withUserAdminSession(args, (client) => addUser(client, name, { grants: initialGrants, record }))
    printToStdout(`${name}: ${formatGrants(initialGrants)}`)
  },
})

const passwdOptions = {
  ...passwordFileOption,
  'keep-old': flagOption('Keep the present password and its connections, until --drop-old'),
  'drop-old': flagOption('End the password that --keep-old has kept, and close its connections'),
  ...loginOptions,
} as const
type PasswdArguments = InferredOptionTypes<typeof passwdOptions>

const passwdUserCommand = defineCommand({
  command: 'passwd <user>',
  describe: 'Change the password of a user, and close connections that used the old one',
  positionals: userPositional,
  options: passwdOptions,
  examples: {
    '$0 user passwd ann': 'asks for it',
    '$0 user passwd app --password-file app.password': 'takes it from a file',
    '$0 user passwd app --keep-old': 'both passwords work',
    '$0 user passwd app --drop-old': 'when all clients have the new one',
  },
  handler: async (args) => {
    const name = parseUserName(args.user)
    if (args['drop-old']) return dropOldPassword(args, name)
    const password = await readNewPassword({ user: name, file: args['password-file'] ?? null })
    if (args['keep-old']) return addSecondPassword(args, { name, password })
    const record = await newPasswordRecord(password)
    await withUserAdminSession(args, (client) =>
      changeUser(client, name, ({ grants }) => ({ grants, record })),
    )
    printToStdout(`the password of ${name} was changed`)
  },
})

async function addSecondPassword(
  args: PasswdArguments,
  { name, password }: { readonly name: string; readonly password: string },
): Promise<void> {
  await withUserAdminSession(args, (client) =>
    changeUser(client, name, (user) => withSecondPassword(user, password)),
  )
  printToStdout(
    `the password of ${name} was changed, and the old one works until \`catenary user passwd ${name} --drop-old\``,
  )
}

async function dropOldPassword(args: PasswdArguments, name: string): Promise<void> {
  if (args['keep-old'] || args['password-file'] !== undefined)
    throw new UsageError('--drop-old sets no password: give it without --keep-old and --password-file')
  let hadOld = false
  await withUserAdminSession(args, (client) =>
    changeUser(client, name, ({ grants, record, oldRecord }) => {
      hadOld = oldRecord !== undefined
      return { grants, record }
    }),
  )
  printToStdout(hadOld ? `the old password of ${name} was dropped` : `${name} has no old password`)
}

const grantPositionals = { ...userPositional, ...grantsPositional } as const
type GrantArguments = InferredOptionTypes<typeof loginOptions & typeof grantPositionals>

const grantUserCommand = defineCommand({
  command: 'grant <user> <grants..>',
  describe: 'Add grants to a user; they apply at once',
  positionals: grantPositionals,
  options: loginOptions,
  examples: {
    '$0 user grant ann read:public/': 'in addition to the existing grants',
  },
  epilogue: GRANTS_HELP,
  handler: (args) => changeGrants(args, withGrants),
})

const revokeUserCommand = defineCommand({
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
  args: GrantArguments,
  combine: (existing: readonly AccessGrant[], named: readonly AccessGrant[]) => readonly AccessGrant[],
): Promise<void> {
  const name = parseUserName(args.user)
  const named = parseGrants(args.grants)
  const { grants } = await withUserAdminSession(args, (client) =>
    changeUser(client, name, (user) => ({ ...user, grants: combine(user.grants, named) })),
  )
  printToStdout(`${name}: ${formatGrants(grants)}`)
}

const removeUserCommand = defineCommand({
  command: 'remove <user>',
  describe: 'Remove a user, and close all connections of this user',
  positionals: userPositional,
  options: loginOptions,
  examples: {
    '$0 user remove ann': '',
  },
  handler: async (args) => {
    await withUserAdminSession(args, (client) => removeUser(client, args.user))
    printToStdout(`${args.user} is removed`)
  },
})

const listUsersCommand = defineCommand({
  command: 'list',
  describe: 'List the users and their grants',
  options: { ...jsonOption, ...loginOptions },
  examples: {
    '$0 user list': '',
    "$0 user list --json | jq '.[].name'": 'for other programs',
  },
  handler: async (args) => {
    const users = await withUserAdminSession(args, listUsers)
    if (args.json)
      return printJson(
        users.map(({ name, znode }) => ({
          name,
          grants: znode?.grants.map(grantToText) ?? null,
          hasOldPassword: znode?.oldRecord !== undefined,
        })),
      )
    if (users.length === 0) return printToStdout('There are no users yet: `catenary user add` adds one.')
    const rows = users.map(({ name, znode }) => [
      name,
      znode === null ? 'its znode is not a valid user record: remove the user' : formatGrants(znode.grants),
    ])
    printToStdout(formatTable(['user', 'grants'], rows))
    for (const { name, znode } of users)
      if (znode?.oldRecord !== undefined)
        printToStdout(
          `${name} still has an old password: \`catenary user passwd ${name} --drop-old\` ends it`,
        )
  },
})

export const userCommand = defineCommand({
  command: 'user',
  describe: 'Manage the users and grants of a cluster that has a secret',
  commands: [
    addUserCommand,
    passwdUserCommand,
    grantUserCommand,
    revokeUserCommand,
    removeUserCommand,
    listUsersCommand,
  ],
  examples: {
    '$0 user add ann write:users/': 'asks for the password',
    '$0 user list --secret-file cluster.secret': 'with the secret instead of an admin’s login',
  },
  epilogue: 'Users are kept by the coordinators. Changes reach all servers at once.',
})
