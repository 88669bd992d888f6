import { accessSync, constants } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type Browser, chromium } from 'playwright-core'

const ADVICE = 'chromium is not installed; run scripts/install-test-servers.sh'

/** Chromium loads two pages for the address bar of every window, which cost more than most of ours. */
const ADDRESS_BAR = ['WebUIOmniboxPopup', 'WebUIOmniboxAimPopup']
/** Playwright turns these off, too. Chromium heeds only the last list, so ours has to repeat them. */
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
/** Every page has a context of its own, so a process that was started ahead for another one is wasted. */
const SPARE_PROCESS = 'SpareRendererForSitePerProcess'

/** Debian's own browser. Its sandbox cannot be had by root, and the page under test is our own. */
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
      // not in this one
    }
  }
  throw new Error(ADVICE)
}
