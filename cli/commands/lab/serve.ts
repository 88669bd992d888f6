import type { LabServerOptions } from '../../../workbench/console/lab-server.ts'
import { numberOption } from '../../options/option-kinds.ts'
import { printToStderr, printToStdout, waitForInterrupt } from '../../output/print.ts'

/** `catenary dev` and `catenary demo` serve their pages on this port, too. */
const DEFAULT_PORT = 8300

export const labPortOption = {
  port: {
    ...numberOption('Port of the page on 127.0.0.1; 0 takes a free one'),
    defaultDescription: `${DEFAULT_PORT}, or a free one if that is taken`,
  },
} as const

/** Serves a page until Ctrl-C. If no port was asked for and the default one is taken, it uses a free one. */
export async function serveLabPageUntilInterrupt({
  port,
  ...options
}: Omit<LabServerOptions, 'port'> & { readonly port: number | undefined }): Promise<void> {
  const { startLabServer } = await import('../../../workbench/console/lab-server.ts')
  const lab = await startLabServer({ port: port ?? DEFAULT_PORT, ...options }).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EADDRINUSE') throw error
      if (port === undefined) return startLabServer({ port: 0, ...options })
      const advice = 'choose another with --port, or --port 0 for any free one'
      throw new Error(`port ${port} is taken; ${advice}`, { cause: error })
    },
  )
  printToStdout(lab.url)
  printToStderr('The page is served until Ctrl-C.')
  await waitForInterrupt()
  await lab.close()
}
