import type { ReplicaEvent } from '../../../chain/events.ts'
import { replicaStatus } from '../../../chain/extensions/status/replica-status.ts'
import type { Replica } from '../../../chain/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import { ChainOutboxHost } from '../../../server/data/chain-host/outbox-host.ts'
import type { ReplicaHostOptions } from '../../../server/data/hosting/host-options.ts'
import {
  configWithPrimaryFirst,
  createPrimaryBackupState,
  isPrimary,
  type PrimaryBackupState,
} from './state.ts'
import { step } from './step.ts'

/** Runs a primary or a backup in a data server (`--replication primary-backup`, `primary-backup-local`). */
export class PrimaryBackupHost extends ChainOutboxHost {
  readonly state: PrimaryBackupState
  readonly replica: Replica

  constructor(options: ReplicaHostOptions & { readonly localReads?: boolean }) {
    super(options)
    this.state = createPrimaryBackupState(options)
    this.replica = this.state.replica
  }

  get config(): ChainConfig | null {
    return this.state.config === null ? null : configWithPrimaryFirst(this.state.config)
  }

  get status(): ReplicaStatus {
    const { state, config } = this
    const status = replicaStatus(state.replica)
    const nonPrimaryRole = status.role === 'joining' ? 'joining' : 'backup'
    const role = isPrimary(state) ? 'primary' : nonPrimaryRole
    return { ...status, role, members: config?.members ?? [], joining: config?.joining ?? null }
  }

  protected run(event: ReplicaEvent): void {
    step(this.state, event, this)
  }
}
