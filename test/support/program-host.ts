import { nodeJsRedisListenerRuntime } from '../../redis/listener/node-ports.ts'
import { deterministicScriptTimer } from '../../redis/lua/script-timer.ts'
import { createProgramRunner } from '../../redis/programs/program.ts'
import { SharedProgramServices } from '../../redis/programs/program-host.ts'

/**
 * The real dependencies of the Redis listener, but without its CPU clocks. A long command or script is then
 * stopped only by its count of work, which is the same on every machine.
 */
export const untimedPorts = {
  ...nodeJsRedisListenerRuntime,
  cpuMs: () => 0,
  scriptTimer: deterministicScriptTimer(),
}

/**
 * A shared runner of Redis commands and scripts, for tests that do not care which scripts are in its cache.
 */
export const host = new SharedProgramServices(untimedPorts)
export const runProgram = createProgramRunner(host)
