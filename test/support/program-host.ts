import { nodeRedisListenerEnvironment } from '../../server/redis/listener/node-environment.ts'
import { createProgramRunner } from '../../server/redis/programs/program.ts'
import { SharedProgramServices } from '../../server/redis/programs/program-services.ts'
import { tooMuchLua, WorkMeter } from '../../server/redis/programs/work-meter.ts'

/**
 * A shared runner of Redis commands and scripts, for tests that do not care which scripts are in its cache.
 */
export const programServices = new SharedProgramServices(nodeRedisListenerEnvironment)
export const runProgram = createProgramRunner(programServices)

/** Creates the limit on the work of one script. */
export const luaMeter = (): WorkMeter => new WorkMeter(null, tooMuchLua)
