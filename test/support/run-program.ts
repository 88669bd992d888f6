import { usageErrorMessage } from '../../cli/options/parse-values.ts'

/**
 * Runs a program of the developers, and sets the exit status that it returns. A wrong command line prints
 * the mistake and the help, and gives status 2.
 */
export async function runProgram(help: string, main: () => Promise<number>): Promise<void> {
  if (process.argv.includes('--help')) return console.log(help)
  try {
    process.exitCode = await main()
  } catch (error) {
    const isUsage =
      usageErrorMessage(error) !== null || (error as NodeJS.ErrnoException).code?.startsWith('ERR_PARSE_ARGS')
    if (!isUsage) throw error
    console.error(`${(error as Error).message}\n\n${help}`)
    process.exitCode = 2
  }
}
