import type { ReplicaRecord } from '../../../chain/events.ts'
import { BaseHost, type ProtocolEvent, payloadToWalRecord } from '../../../server/data/hosting/base-host.ts'
import { RegisterStore } from './register-store.ts'

/**
 * The part of a host that connects a `RegisterStore` to the server's log and store. A subclass only changes
 * `registers`. This class logs the changes at the end of the iteration, and it updates `registers.durable`
 * before `run` gets the `durable` event.
 */
export abstract class RegisterHost<
  Message,
  OwnEvent extends { readonly type: string } = never,
> extends BaseHost<Message, OwnEvent> {
  readonly registers = new RegisterStore(this.store)

  override get keyCount(): number {
    return this.registers.keyCount
  }

  restore(records: readonly ReplicaRecord[]): void {
    this.registers.restore(
      records.flatMap((record) =>
        record.type === 'encoded' ? { number: record.to.seq, payload: record.payload } : [],
      ),
    )
  }

  override step(event: ProtocolEvent<Message> | OwnEvent): void {
    if (isDurable(event)) this.registers.onDurable(event.position.seq)
    // A damaged member stops. If it started over with an empty store, it would forget acknowledged writes.
    if (event.type === 'damaged') this.stopForDamage()
    super.step(event)
  }

  override flush(): void {
    super.flush()
    for (const { number, payload } of this.registers.takeRecords())
      this.persist(payloadToWalRecord(number, payload))
  }
}

const isDurable = (event: {
  readonly type: string
}): event is Extract<ProtocolEvent<never>, { type: 'durable' }> => event.type === 'durable'
