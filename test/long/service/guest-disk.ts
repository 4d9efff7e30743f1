/** The disk of a virtual machine: the Debian of the other service tests, with its stock kernel and this package. */
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { cached } from '../../helpers/cached-folder.ts'
import { bootstrap } from '../../helpers/machines.ts'
import { fetchNodeTree } from '../../helpers/node-tree.ts'
import { pack, run } from '../../helpers/pack.ts'

const FIXTURES = fileURLToPath(new URL('../../fixtures/stock-kernel', import.meta.url))

export interface GuestDisk {
  /** A raw ext4 image. It has no name, so it does not outlast an interrupted test. */
  image: FileHandle
  kernel: string
  initrd: string
}

/** The cache holds only Debian's packages and a Python for the contract library, and nothing of this project. */
export async function fetchSystem(): Promise<string> {
  const script = `cp -a ${await bootstrap()} root
    micromamba create -y -q -p "$PWD/root/usr/local/python" -c conda-forge python=3.15
    ln -s ../python/bin/python3.15 root/usr/local/bin
    mkdir -p root/etc/initramfs-tools/conf.d
    # An emulator takes long to unpack the usual choice of drivers.
    echo MODULES=list >root/etc/initramfs-tools/conf.d/few
    chroot root sh -ec 'export DEBIAN_FRONTEND=noninteractive; apt-get update
      apt-get install -y --no-install-recommends initramfs-tools python3 zstd
      printf "%s\\n" virtio_pci virtio_blk virtio_console ext4 crc32c_generic >>/etc/initramfs-tools/modules
      apt-get install -y --no-install-recommends linux-image-amd64
      apt-get clean; rm -rf /var/lib/apt/lists/* /usr/share/doc/* /usr/share/locale/*'`
  return join(await cached('kernel', script), 'root')
}

/** Runs in namespaces of its own, which take the mount with them. npm runs out here, where it is many times quicker. */
const MAKE_IMAGE = `system=$1 files=$2 tarball=$3 fixtures=$4
  mkdir root upper work
  mount -t overlay -o "lowerdir=$files:$system,upperdir=upper,workdir=work" overlay root
  echo guest >root/etc/hostname
  echo '127.0.0.1 localhost guest' >root/etc/hosts
  : >root/etc/resolv.conf
  echo 'olga ALL=(ALL) NOPASSWD: ALL' >root/etc/sudoers.d/operator
  cp -r "$fixtures" root/opt/test
  chmod -R a+rX root/opt/test
  cp "$tarball" root/root
  printf '%s\\n' [Unit] After=multi-user.target [Service] 'ExecStart=bash /opt/test/commands.sh' \\
    [Install] WantedBy=graphical.target >root/etc/systemd/system/commands.service
  env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin chroot root sh -ec 'cd; umask 022
    useradd --create-home --key HOME_MODE=0700 olga
    systemctl enable commands
    systemctl disable caddy apt-daily.timer apt-daily-upgrade.timer
    npm install --global ./hp-p2p-*.tgz
    rm -r .npm hp-p2p-*.tgz'
  mkfs.ext4 -q -d root image 8G`

/** Makes a new disk each time, from the package as it is built now. */
export async function makeGuestDisk(): Promise<GuestDisk> {
  const system = await fetchSystem()
  const folder = await mkdtemp('/var/tmp/hp-guest-')
  try {
    const [files, tarball] = [await fetchNodeTree(), await pack(folder)]
    await run(folder, 'unshare', '--mount', '--net', 'sh', '-ec', MAKE_IMAGE, 'sh', system, files, tarball, FIXTURES)
    const image = await open(join(folder, 'image'), 'r+')
    return { image, kernel: join(system, 'vmlinuz'), initrd: join(system, 'initrd.img') }
  } finally {
    await rm(folder, { recursive: true })
  }
}
