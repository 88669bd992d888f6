/** What a replica does when its own data is damaged (docs/architecture/damage.md). */
import type { Replica } from '../state.ts'

export function onDamaged(replica: Replica, reason: string): void {
  replica.damage = reason
}
