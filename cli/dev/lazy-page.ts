/** Listens for the live page, but loads it only at the first visit. So it delays no start. */
import { pathToFileURL } from 'node:url'
import type { Logger } from '../../runtime/logger.ts'
import { resolvePackageFilePath } from '../../runtime/package-file.ts'
import type { DevStore } from '../../server/node/local/dev-store.ts'
import { openPortForwarder } from '../../server/node/local/forwarder.ts'
import type * as DevPage from './page.ts'

/** @throws if the port is taken. */
export async function serveDevPageOnDemand(
  port: number,
  store: DevStore,
  logger: Logger,
): Promise<{ readonly port: number; close(): Promise<void> }> {
  let page: ReturnType<typeof DevPage.serveDevWebPage> | null = null
  const load = async () => {
    const loaded: typeof DevPage = await import(
      pathToFileURL(resolvePackageFilePath('dist/bundle/dev-page.js')).href
    )
    return loaded.serveDevWebPage(store)
  }
  const forwarder = await openPortForwarder(port, async () => {
    page ??= load().catch((err) => {
      logger.error({ err }, 'the page cannot be served')
      page = null
      throw err
    })
    return [(await page).port]
  })
  return {
    port: forwarder.port,
    async close() {
      forwarder.close()
      await (await page?.catch(() => null))?.close()
    },
  }
}
