/** Listens for the live page, but loads it only at the first visit. So it delays no start. */
import { pathToFileURL } from 'node:url'
import type { DevStore } from '../../launcher/dev-store.ts'
import { openPortForwarder } from '../../launcher/forwarder.ts'
import { packageFile } from '../../launcher/package-file.ts'
import type { Logger } from '../../runtime/logger.ts'
import type { openDevPage } from './page.ts'

/** @throws if the port is taken. */
export async function openLazyPage(
  port: number,
  store: DevStore,
  logger: Logger,
): Promise<{ readonly port: number; close(): Promise<void> }> {
  let page: ReturnType<typeof openDevPage> | null = null
  const load = async () => {
    const loaded: { openDevPage: typeof openDevPage } = await import(
      pathToFileURL(packageFile('dist/bundle/dev-page.js')).href
    )
    return loaded.openDevPage(store)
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
