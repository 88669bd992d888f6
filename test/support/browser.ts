import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium } from 'playwright-core'

const ADVICE = 'chromium is not installed; run scripts/install-test-servers.sh'

/**
 * Chromium features to turn off. They load two hidden pages for each window's address bar, which takes longer
 * than loading most of our own pages.
 */
const ADDRESS_BAR = ['WebUIOmniboxPopup', 'WebUIOmniboxAimPopup']
/**
 * Features that Playwright also turns off by default. Chromium uses only the last `--disable-features`
 * argument, so our argument must repeat them.
 */
const DISTURBING = [
  'AimEnabled',
  'AvoidCorsURLLoaderRestartOnRedirect',
  'AvoidUnnecessaryBeforeUnloadCheckSync',
  'DestroyProfileOnBrowserClose',
  'HttpsFirstBalancedModeAutoEnable',
  'HttpsUpgrades',
  'LensOverlay',
  'MediaRouter',
  'NetworkTimeServiceQuerying',
  'OptimizationHints',
  'PaintHolding',
  'PreconnectToSearch',
  'ThirdPartyStoragePartitioning',
]
/** Turns off Chromium's spare process. It would be wasted, because every page has its own context. */
const SPARE_PROCESS = 'SpareRendererForSitePerProcess'

/**
 * Starts Debian's Chromium without its sandbox. The sandbox does not work for root, and the tested page is
 * our own.
 */
export function startBrowser(): Promise<Browser> {
  const asRoot = process.getuid?.() === 0
  return chromium.launch({
    executablePath: chromiumPath(),
    headless: true,
    args: [
      '--disable-gpu',
      '--disable-dev-shm-usage',
      `--disable-features=${[...ADDRESS_BAR, SPARE_PROCESS, ...DISTURBING].join(',')}`,
      ...(asRoot ? ['--no-sandbox'] : []),
    ],
  })
}

function chromiumPath(): string {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/bin', '/usr/local/bin']
  for (const folder of folders) {
    const path = join(folder, 'chromium')
    try {
      accessSync(path, constants.X_OK)
      return path
    } catch {
      // not in this directory
    }
  }
  throw new Error(ADVICE)
}
