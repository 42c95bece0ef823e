use super::*;
use rustix::io::Errno;

/// A file whose reads fail if they touch the byte at 1,000.
#[derive(Debug)]
struct Failing(Errno);

impl DiskFile for Failing {
    fn write_at(&self, _: &[&[u8]], _: u64) -> io::Result<()> {
        read_only_error()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        buffer.fill(7);
        if (offset..offset + buffer.len() as u64).contains(&1_000) { Err(self.0.into()) } else { Ok(()) }
    }

    fn length(&self) -> io::Result<u64> {
        Ok(4_096)
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        read_only_error()
    }

    fn sync(&self) -> io::Result<()> {
        read_only_error()
    }

    fn drop_cache(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn map(&self) -> io::Result<Arc<dyn Mapping>> {
        read_only_error()
    }
}

#[test]
fn a_lost_sector_reads_as_zeros_and_the_bytes_around_it_unchanged() {
    let file = TolerantFile::new(Arc::new(Failing(Errno::IO)), "file");
    let mut buffer = [1; 700];
    file.read_at(&mut buffer, 2_000).expect("nothing is lost there");
    assert_eq!((buffer, file.first_lost()), ([7; 700], None));
    file.read_at(&mut buffer, 500).expect("one lost sector");
    // The sector from 512 up to 1024.
    let expected = |at: usize| if (12..524).contains(&at) { 0 } else { 7 };
    assert!(buffer.iter().enumerate().all(|(at, byte)| *byte == expected(at)), "{buffer:?}");
    assert_eq!(file.first_lost(), Some(512));
}

#[test]
fn errors_that_say_nothing_about_the_device_stay_errors() {
    for errno in [Errno::MFILE, Errno::NOMEM, Errno::ACCESS, Errno::AGAIN, Errno::STALE] {
        let file = TolerantFile::new(Arc::new(Failing(errno)), "file");
        let error = file.read_at(&mut [0; 700], 500).expect_err("the device has lost nothing");
        assert_eq!((error.raw_os_error(), file.first_lost()), (Some(errno.raw_os_error()), None));
    }
}
