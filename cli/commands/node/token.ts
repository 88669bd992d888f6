import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { makeJoinToken } from '../../../server/node/make-token.ts'
import { NodeDirectory } from '../../../server/node/node-directory.ts'
import { removedNodeText } from '../../../server/node/prepare.ts'
import { JOIN_TOKEN_TTL_MS_MAX, looksLikeToken, parseJoinToken } from '../../../server/node/token.ts'
import { listTokens, revokeToken } from '../../../server/node/token-list.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { jsonOption } from '../../connection/connect-store.ts'
import { requiredStringOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { parseDurationMs, UsageError } from '../../options/parse-values.ts'
import { formatTable, printJson, printToStdout } from '../../output/print.ts'

const createTokenCommand = defineCommand({
  command: 'create',
  aliases: ['$0'],
  describe: 'Print a new token, with which other machines join through this node',
  options: {
    data: requiredStringOption('Data directory of a node on this machine'),
    ttl: stringOptionWithDefault('1h', 'Time after which the token expires, at most 7d'),
  },
  examples: { '$0 node token create --data ./data': 'the same as without the word create' },
  handler: async (args) => {
    const ttlMs = parseDurationMs(args.ttl, '--ttl')
    if (ttlMs > JOIN_TOKEN_TTL_MS_MAX) throw new UsageError(`--ttl ${args.ttl}: a token lasts 7d at most`)
    const directory = new NodeDirectory(args.data)
    if (directory.state.isRemoved) throw new Error(removedNodeText(directory))
    printToStdout(await makeJoinToken(directory, SILENT_LOGGER, ttlMs))
  },
})

const listTokensCommand = defineCommand({
  command: 'list',
  describe: 'Show the ids of the tokens that are valid',
  options: { ...jsonOption, ...coordinatorConnectionOptions },
  examples: { '$0 node token list': 'to find the id of a token that should be revoked' },
  handler: async (args) => {
    const tokens = await withDiscoveredCoordinatorSession(args, listTokens)
    const rows = tokens.map(({ id, host, expires: expiresAtSeconds }) => ({
      id,
      host,
      expires: new Date(expiresAtSeconds * 1000).toISOString().replace('.000', ''),
    }))
    if (args.json) printJson(rows)
    else if (rows.length === 0) printToStdout('No token is valid.')
    else printToStdout(formatTable(['id', 'made on', 'expires'], rows.map(Object.values)))
  },
})

const revokeTokenCommand = defineCommand({
  command: 'revoke <token>',
  describe: 'Revoke a token. Nodes that have joined with it stay',
  positionals: { token: requiredStringOption('The token, or its id') },
  options: coordinatorConnectionOptions,
  examples: { '$0 node token revoke 4f2a9c01b7e3': 'an id from `catenary node token list`' },
  handler: async (args) => {
    const id = looksLikeToken(args.token) ? parseJoinToken(args.token, 'revoke').id : args.token
    const isWellFormed = /^[\da-f]+$/.test(id)
    const isRevoked =
      isWellFormed && (await withDiscoveredCoordinatorSession(args, (client) => revokeToken(client, id)))
    if (!isRevoked) throw new Error('there is no such token: `catenary node token list` shows the valid ones')
    printToStdout(`The token ${id} is revoked.`)
  },
})

export const nodeTokenCommand = defineCommand({
  command: 'token',
  describe: 'Make, list and revoke the tokens with which machines join',
  commands: [createTokenCommand, listTokensCommand, revokeTokenCommand],
  examples: { '$0 node token --data ./data': 'a token for any number of nodes, for an hour' },
  epilogue: 'Until it expires or is revoked, anyone who has a token can get the cluster’s secret.',
})
