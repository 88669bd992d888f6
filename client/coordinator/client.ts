import { TLS } from '../fields.ts'
import type { CoordinatorClient, CoordinatorOptions } from './api.ts'
import { nodePlatformOver } from './node-platform.ts'
import { COORDINATOR, checkFields, LOGIN } from './option-fields.ts'
import { coordinatorOver } from './session-client.ts'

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
 * until a member answers.
 *
 * @throws {CoordinatorError} `BAD_ARGUMENTS`: `servers` or `chroot` cannot be read, or an option is unknown.
 *
 * @example
 * const zk = coordinator({ servers: '127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183' })
 * await zk.create('/greeting', 'hello')
 * await zk.close()
 */
export function coordinator(options: CoordinatorOptions): CoordinatorClient {
  checkFields('coordinator', options, COORDINATOR)
  if (typeof options.tls === 'object') checkFields('coordinator: tls', options.tls, TLS)
  for (const login of options.auth ?? []) checkFields('coordinator: auth', login, LOGIN)
  return coordinatorOver(options, nodePlatformOver(options.tls ?? null))
}
