import type { RedisPorts } from './ports.ts'
import { Scripts } from './scripts.ts'

/** The state that the replicas and the Redis listener of one server process share to run programs. */
export class ProgramHost {
  readonly ports: RedisPorts
  readonly scripts = new Scripts()

  constructor(ports: RedisPorts) {
    this.ports = ports
  }
}
