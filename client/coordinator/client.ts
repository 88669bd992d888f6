import { TLS_OPTION_FIELDS } from '../options-schema.ts'
import type { CoordinatorClient, CoordinatorOptions } from './api.ts'
import { createNodePlatform } from './node-platform.ts'
import {
  COORDINATOR_OPTION_FIELDS,
  checkCoordinatorOptionFields,
  LOGIN_OPTION_FIELDS,
} from './option-fields.ts'
import { openCoordinatorClient } from './session-client.ts'

export type { Acl, Stat } from '../../protocol/zookeeper/records.ts'
export type {
  AddWatchOptions,
  CallOptions,
  CoordinatorClient,
  CoordinatorOptions,
  CoordinatorState,
  CreateOptions,
  Identification,
  Identity,
  MultiStep,
  MultiStepResult,
  Reconfiguration,
  SessionInfo,
  Stop,
  WatchCallback,
  WatchEvent,
  WatchOption,
  Znode,
  ZnodeAcl,
  ZnodeData,
} from './api.ts'
export { CoordinatorError, type CoordinatorErrorCode, isCoordinatorError } from './errors.ts'

/**
 * Opens a session with a coordinator ensemble, ours or Apache ZooKeeper's. Returns at once; requests wait
 * until a coordinator answers. If the client has never had a session and is refused, by a node's setting
 * `--zookeeper-apps` or for its TLS options, requests and recipes fail with `AUTH_FAILED` and the reason.
 *
 * @throws {CoordinatorError} `BAD_ARGUMENTS`: `servers` or `chroot` cannot be read, or an option is unknown.
 *
 * @example
 * const zk = coordinator({ servers: '127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183' })
 * await zk.create('/greeting', 'hello')
 * await zk.close()
 */
export function coordinator(options: CoordinatorOptions): CoordinatorClient {
  checkCoordinatorOptionFields('coordinator', options, COORDINATOR_OPTION_FIELDS)
  if (typeof options.tls === 'object')
    checkCoordinatorOptionFields('coordinator: tls', options.tls, TLS_OPTION_FIELDS)
  for (const login of options.auth ?? [])
    checkCoordinatorOptionFields('coordinator: auth', login, LOGIN_OPTION_FIELDS)
  return openCoordinatorClient(options, { ...createNodePlatform(options.tls ?? null), reportsRefusals: true })
}
