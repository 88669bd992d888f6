import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import { checkBoundPorts, replicaPortFor } from '../../runtime/binding.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { waitUntilNameResolves } from '../../runtime/wait-for-name.ts'
import { defineCommand } from '../command.ts'
import { bindOptions, parseBindOptions } from '../options/bind-options.ts'
import { allowInsecureBindOption, refuseInsecureBind } from '../options/insecure-bind.ts'
import { ADVANCED_OPTION_GROUP, EXPERIMENT_OPTION_GROUP, inHelpGroup } from '../options/option-groups.ts'
import {
  flagOption,
  flagOptionDefaultOn,
  numberOption,
  numberOptionWithDefault,
  requiredStringOption,
  stringOption,
  stringOptionWithDefault,
} from '../options/option-kinds.ts'
import { readSecretOption, secretFileOption } from '../options/secret-option.ts'
import {
  clusterNameOption,
  coordinatorOptionWithLocalDefault,
  logLevelOption,
  parseTableBytesMax,
  splitCommaList,
  tableSizeOption,
  transportAndNatsOptions,
} from '../options/shared-options.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../options/tls-options.ts'
import { refuseOptionsIfGiven } from '../options/unused-options.ts'
import { runServerUntilSignal, stopServerWithError } from '../run-until-signal.ts'

export const serverCommand = defineCommand({
  command: 'server',
  describe: 'Run a data server: replicas of one or more chains',
  options: {
    id: requiredStringOption('Name of this server, stable across restarts, for example n1'),
    data: requiredStringOption('Data directory, which no other process uses'),
    host: stringOptionWithDefault('127.0.0.1', 'Advertised address, under which others reach this server'),
    port: numberOptionWithDefault(7001, 'Port for clients and for the other servers; 0 takes a free one'),
    'http-port': numberOptionWithDefault(
      8001,
      'Port of /healthz, /readyz, /syncedz, /metrics and /status; 0 takes a free one',
    ),
    'redis-port': numberOption(
      'Port for clients of Redis Cluster; 0 takes a free one. Default: no such port',
    ),
    'redis-proxy': flagOption(
      'Let the Redis port also answer for other servers, instead of MOVED, for clients without cluster support',
    ),
    'http-keys': {
      ...flagOption('Serve keys at the http port, as a node does. For `startStore`'),
      hidden: true,
    },
    ...bindOptions,
    zone: stringOptionWithDefault('', 'Failure domain: a chain is spread over zones'),
    site: stringOption('Data centre or region: a chain keeps the members of one site next to each other'),
    ...inHelpGroup(ADVANCED_OPTION_GROUP, {
      'session-timeout': numberOption(
        'Milliseconds without contact to the coordinators after which this server leaves its chains. Default: the cluster’s setting when this server starts (catenary settings)',
      ),
      'redis-replica-port': numberOption(
        'Second Redis port, at which a proxy, or a head in a cluster of several chains, appears as a replica. Default: 10000 above --redis-port',
      ),
      'delegation-time': numberOptionWithDefault(
        CHAIN_LIMITS.delegationMs,
        'Milliseconds for which a client may answer reads from its cache. While clients cache, a failover takes up to this much longer',
      ),
      'group-commit-ms': numberOptionWithDefault(
        CHAIN_LIMITS.batchIntervalMsMax,
        'Milliseconds for which the head of a chain that is busy with reads may collect writes; 0 sends each write at once. Only craq and chain collect writes. Give all servers the same value',
      ),
      'store-delay-ms': numberOptionWithDefault(
        5000,
        'Milliseconds after which changes are copied from memory to the store at the latest. They are in the log already, so a longer time loses nothing, but a restart takes longer',
      ),
      ...tableSizeOption,
      'join-rate': numberOptionWithDefault(
        10,
        'Percent of its time that this server uses to copy data to a new member even if its clients could use all of it',
      ),
    }),
    ...inHelpGroup(EXPERIMENT_OPTION_GROUP, {
      'fast-path': flagOptionDefaultOn(
        'Answer reads of clean keys on a faster code path. Only craq and chain have it, so a fair comparison of protocols needs --no-fast-path',
      ),
    }),
    ...coordinatorOptionWithLocalDefault,
    ...clusterNameOption,
    ...transportAndNatsOptions,
    ...secretFileOption,
    ...serverTlsOptions,
    ...allowInsecureBindOption,
    ...logLevelOption,
  },
  examples: {
    '$0 server --id n1 --data ./n1 --port 7001 --http-port 8001': 'the first of three',
    '$0 server --id n2 --data ./n2 --port 7002 --http-port 8002': 'the second',
    '$0 server --id n1 --data ./n1 --transport nats://127.0.0.1:4222': 'over a NATS broker',
  },
  hostsStore: true,
  handler: async (args) => {
    if (args['redis-port'] === undefined)
      refuseOptionsIfGiven(['redis-proxy', 'redis-replica-port'], 'needs --redis-port')
    const binding = parseBindOptions(args)
    return runServerUntilSignal(args['log-level'], async (logger) => {
      await waitUntilNameResolves(binding.host ?? args.host, logger)
      await refuseInsecureBind(args, args.host, '--host')
      const { startDataServerInThisProcess } = await import('../../server/node/process/server-process.ts')
      const { replicationProtocolByName } = await import('../../workbench/protocols/hosts.ts')
      const redis = args['redis-port']
      const redisPorts =
        redis === undefined ? [] : [redis, args['redis-replica-port'] ?? replicaPortFor(redis)]
      checkBoundPorts(binding, [args.port, args['http-port'], ...redisPorts])
      return startDataServerInThisProcess({
        id: args.id,
        dataPath: args.data,
        host: args.host,
        port: args.port,
        binding,
        httpPort: args['http-port'],
        zone: args.zone,
        site: args.site,
        sessionTimeoutMs: args['session-timeout'] ?? null,
        delegationMs: args['delegation-time'],
        groupCommitMs: args['group-commit-ms'],
        hasFastPath: args['fast-path'],
        tableBytesMax: parseTableBytesMax(args),
        storeDelayMs: args['store-delay-ms'],
        coordinators: splitCommaList(args.coordinator),
        clusterName: args.cluster,
        transport: args.transport,
        joinRate: args['join-rate'] / 100,
        redisPort: args['redis-port'] ?? null,
        redisReplicaPort: args['redis-replica-port'] ?? null,
        redisProxy: args['redis-proxy'],
        servesKeysOverHttp: args['http-keys'],
        secret: readSecretOption(args),
        tls: parseServerTlsOptions(args),
        version: packageVersion(),
        onClone: stopServerWithError,
        logger,
        protocolNamed: (name) => replicationProtocolByName(name, () => ({ next: Math.random })),
      })
    })
  },
})
